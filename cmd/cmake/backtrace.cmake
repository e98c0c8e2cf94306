# libbacktrace names the functions and lines in the report of a crash. It comes with GCC's libraries, which Clang uses,
# too. Its header lies among GCC's own, which Clang must not see, so a copy is included.
function(mneme_use_backtrace target)
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libbacktrace.a OUTPUT_VARIABLE library
                  OUTPUT_STRIP_TRAILING_WHITESPACE)
  cmake_path(GET library PARENT_PATH folder)
  find_file(MNEME_BACKTRACE_HEADER backtrace.h HINTS ${folder}/include REQUIRED)
  configure_file(${MNEME_BACKTRACE_HEADER} ${PROJECT_BINARY_DIR}/generated/backtrace/backtrace.h COPYONLY)
  target_include_directories(${target} SYSTEM PRIVATE ${PROJECT_BINARY_DIR}/generated/backtrace)
  target_link_libraries(${target} PRIVATE backtrace)
endfunction()
