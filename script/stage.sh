# shellcheck shell=bash
# For script/test and .ci.

# usage: stage NAME COMMAND...    runs the command, then prints how long it took
stage() {
  local TIMEFORMAT="$1: %0R s (CPU: %0U s user, %0S s system)"
  time "${@:2}"
}
