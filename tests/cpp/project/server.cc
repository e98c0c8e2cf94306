// A real process, which includes the project's core/base/error.h beside Mneme's.
#include "core/base/error.h"
#include "mneme/cmd/runtime/runtime.h"

int main() {
  const auto save = [](mneme::Env& env) { return mneme::env::replace_file(env.disk, "", "saved", {}); };
  return mneme::runtime::run({.data = "data"}, save) ? kOwnError : 1;
}
