# Precompiled headers for GCC that leave ccache working for all clones and copies of the tree.
#
# With target_precompile_headers(), ccache would hash the precompiled file, which differs in every build folder. Here
# the compiler finds HEADER.gch through the include path, and ccache sees only the text of HEADER. If the flags of a
# file do not fit the precompiled header, GCC reads the text, too.

# Adds the target `name`, which precompiles `header`, a path below the project's folder.
function(mneme_precompile name header)
  set(source ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc)
  file(CONFIGURE OUTPUT ${source} CONTENT "#include \"${PROJECT_SOURCE_DIR}/${header}\"\n")
  add_library(${name} OBJECT EXCLUDE_FROM_ALL ${source})
  set_target_properties(${name} PROPERTIES UNITY_BUILD OFF CXX_COMPILER_LAUNCHER "" MNEME_HEADER ${header})
  target_compile_options(${name} PRIVATE "SHELL:-x c++-header")
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE ${ARGN})
  set(link ${PROJECT_BINARY_DIR}/precompiled/${header}.gch)
  cmake_path(GET link PARENT_PATH folder)
  file(MAKE_DIRECTORY ${folder})
  file(CREATE_LINK ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${name}.dir/${name}.cc.o ${link} SYMBOLIC)
endfunction()

function(mneme_use_precompiled target name)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    get_target_property(header ${name} MNEME_HEADER)
    add_dependencies(${target} ${name})
    target_compile_options(${target} PRIVATE "SHELL:-iquote ${PROJECT_BINARY_DIR}/precompiled" "SHELL:-include ${header}"
                                             -fpch-deps)
  endif()
endfunction()
