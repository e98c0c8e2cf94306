# shellcheck shell=bash
# The compiler, CMake and Node.js that Mneme needs. Debian's are older, so where a system lacks them, script/bootstrap
# puts those of conda-forge into build/toolchain. A script that runs them sources this file.
toolchain=${BASH_SOURCE[0]%toolchain.sh}
toolchain=$(cd "${toolchain:-.}/.." && pwd)/build/toolchain
[[ :$PATH: == *":$toolchain/bin:"* ]] || PATH=$toolchain/bin:$PATH

declare -A tool_versions=([g++]=16 [clang]=22 [cmake]=4.4 [node]=26)
declare -A tool_packages=([g++]=gxx_impl_linux-64 [cmake]=cmake [node]=nodejs)
[ "$HOSTTYPE" = x86_64 ] || tool_packages[g++]=gxx_impl_linux-$HOSTTYPE

# usage: is_recent TOOL [COMMAND...]    the command is the tool's name by default
is_recent() {
  local said major minor command=("${@:2}")
  said=$("${command[@]:-$1}" --version 2>/dev/null) && [[ ${said%%$'\n'*} =~ (\)\ |version\ |^v)([0-9]+)\.([0-9]+) ]] || return 1
  IFS=. read -r major minor <<<"${tool_versions[$1]}"
  ((BASH_REMATCH[2] * 1000 + BASH_REMATCH[3] >= major * 1000 + ${minor:-0}))
}

# usage: add_command NAME COMMAND...
add_command() {
  local words=("${@:2}")
  printf '#!/bin/bash\nexec %s "$@"\n' "${words[*]@Q}" >"$toolchain/bin/$1"
  chmod +x "$toolchain/bin/$1"
}

# usage: install_tool PROGRAM
# Each has a folder of its own, so that the compiler finds none of the libraries that the others bring.
install_tool() {
  local home=$toolchain/$1 name
  micromamba create --yes --quiet --prefix "$home" --override-channels --channel conda-forge \
    "${tool_packages[$1]}=${tool_versions[$1]}" >&2 || return 1
  mkdir -p "$toolchain/bin"
  case $1 in
    cmake) ln -sf "$home"/bin/{cmake,cpack,ctest} "$toolchain/bin" ;;
    node) ln -sf "$home"/bin/{node,npm} "$toolchain/bin" ;;
    g++)
      rm -f "$home"/lib/lib{z,zstd}.so*  # programs would load these in place of Debian's, which serve the compiler, too
      # With Debian's C library and headers, in place of those that come with the compiler.
      for name in gcc cc g++ c++; do add_command "$name" "$home/bin/$HOSTTYPE-conda-linux-gnu-$name" --sysroot=/; done
      add_command clang++-22 /usr/bin/clang++-22 --start-no-unused-arguments "-Wl,-rpath,$home/lib" \
        --end-no-unused-arguments "--gcc-install-dir=$(echo "$home"/lib/gcc/*/*)" ;;
  esac
}
