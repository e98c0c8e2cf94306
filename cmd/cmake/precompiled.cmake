# Precompiles precompiled.h for GCC, in a way that leaves ccache working for all clones and copies of the tree.
#
# With target_precompile_headers(), ccache would hash the precompiled file, which differs in every build folder. Here
# the compiler finds precompiled.h.gch through the include path, and ccache sees only the header's text. If the flags of
# a file do not fit the precompiled header, GCC reads the text, too, and warns. CI makes that warning an error.

if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # Objects then depend on the system headers, too. Not a compile option, because GCC 12 crashes if -MD is missing.
  string(APPEND CMAKE_DEPFILE_FLAGS_CXX " -fpch-deps")
  # The options of a profile-guided build differ between libraries, so no header fits them all.
  if(NOT MNEME_PROFILE)
    set(precompiled_options -Winvalid-pch)
    if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
      # -O2 sets these options, and GCC rejects a header whose target options differ. They concern only unrolled loops
      # and AVX code.
      list(APPEND precompiled_options -munroll-only-small-loops -mvzeroupper)
    endif()
  endif()
endif()

# Adds the target `name`, which precompiles the header with these further flags.
function(mneme_precompile name)
  set(source ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc)
  file(CONFIGURE OUTPUT ${source} CONTENT "#include \"${PROJECT_SOURCE_DIR}/cmd/cmake/precompiled.h\"\n")
  add_library(${name} OBJECT EXCLUDE_FROM_ALL ${source})
  set_target_properties(${name} PROPERTIES UNITY_BUILD OFF CXX_COMPILER_LAUNCHER "")
  target_compile_options(${name} PRIVATE "SHELL:-x c++-header" ${precompiled_options} ${ARGN})
  target_link_libraries(${name} PRIVATE fmt::fmt)
  # Objects wait for a custom target, but not for another library's objects. They would find a half-written header.
  add_custom_target(${name}_written)
  add_dependencies(${name}_written ${name})
  set(folder ${PROJECT_BINARY_DIR}/precompiled/${name}/cmd/cmake)
  file(MAKE_DIRECTORY ${folder})
  file(CREATE_LINK ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${name}.dir/${name}.cc.o ${folder}/precompiled.h.gch SYMBOLIC)
endfunction()

function(mneme_use_precompiled target name)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_dependencies(${target} ${name}_written)
    target_compile_options(${target} PRIVATE "SHELL:-iquote \"${PROJECT_BINARY_DIR}/precompiled/${name}\""
                                             "SHELL:-include cmd/cmake/precompiled.h" ${precompiled_options})
  endif()
endfunction()
