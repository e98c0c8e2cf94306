# Adds Lua 5.1 to mneme_script, as one object file that is made from the system's static library. The file has no io, os,
# package or debug library. The calls that vm/intercept*.cc name with INTERCEPTS go to those files.
find_path(LUA_INCLUDE lua5.1/lua.h REQUIRED)
find_library(LUA_ARCHIVE liblua5.1.a REQUIRED)
find_library(MPFR mpfr REQUIRED)  # correctly rounded powers, logarithms and angles, which are the same everywhere

block()
  set(roots lua_newstate luaopen_base luaopen_math luaopen_string luaopen_table)
  list(TRANSFORM roots PREPEND -Wl,--undefined=)
  file(GLOB interceptors ${CMAKE_CURRENT_LIST_DIR}/vm/intercept*.cc)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${interceptors})
  foreach(file ${interceptors})
    file(READ ${file} text)
    string(REGEX MATCHALL "INTERCEPTS\\([A-Za-z0-9_]+" found "${text}")
    list(APPEND wraps ${found})
  endforeach()
  list(TRANSFORM wraps REPLACE "INTERCEPTS\\(" -Wl,--wrap=)
  add_custom_command(OUTPUT lua.o DEPENDS ${LUA_ARCHIVE}
                     COMMAND ${CMAKE_CXX_COMPILER} -r -nostdlib ${roots} ${wraps} -o lua.o ${LUA_ARCHIVE})
endblock()
target_sources(mneme_script PRIVATE ${PROJECT_BINARY_DIR}/lua.o)
target_include_directories(mneme_script SYSTEM PRIVATE ${LUA_INCLUDE})
target_link_libraries(mneme_script PRIVATE ${MPFR})
