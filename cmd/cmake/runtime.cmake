# Gives a program its own copy of the compiler's C++ runtime, unless the system has that runtime.
#
# Debian's libstdc++ is too old for Mneme. The compiler's may be in build/toolchain, which users remove and guests do
# not see. The program finds the copy by its own path:
#
#   BUILD/mneme         BUILD/lib/mneme
#   PREFIX/bin/mneme    PREFIX/lib/mneme, as in the package and the archive
#
# A static runtime would not do: Debian's RE2 and toml++ load the shared one, and cmd/sim/watch/crash_note.cc wraps it.

function(mneme_install_program target component)
  install(TARGETS ${target} DESTINATION bin COMPONENT ${component})
  # The properties for run paths would add empty entries, which mean the working directory. They would also keep the
  # entry that the compiler of conda-forge adds for its own folder. RPATH_SET can only shorten a run path.
  target_link_options(${target} PRIVATE "LINKER:-rpath,$ORIGIN/lib/mneme:$ORIGIN/../lib/mneme")
  install(CODE "file(RPATH_SET FILE \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/bin/${target}\"
                     NEW_RPATH [[$ORIGIN/../lib/mneme]])" COMPONENT ${component})
  set(folder ${CMAKE_CURRENT_BINARY_DIR}/lib/mneme)
  foreach(name libstdc++.so.6 libgcc_s.so.1)
    execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=${name} OUTPUT_VARIABLE library
                    OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
    file(REAL_PATH ${library} library)
    if(EXISTS ${library} AND NOT library MATCHES "^(/usr)?/lib")
      configure_file(${library} ${folder}/${name} COPYONLY)
      install(FILES ${folder}/${name} DESTINATION lib/mneme COMPONENT ${component})
    endif()
  endforeach()
endfunction()
