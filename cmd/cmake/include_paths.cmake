# Our own files include a header as "core/env/env.h", other projects as "mneme/core/env/env.h".
#
# A project that builds Mneme as one of its parts may have a core/env/env.h of its own. So it does not get the source
# tree as an include path, but copies of the headers, like the installed ones.
include(${CMAKE_CURRENT_LIST_DIR}/headers.cmake)
set(mneme_prefixed ${PROJECT_BINARY_DIR}/prefixed)

function(mneme_write_headers_for_parent)
  file(GLOB_RECURSE headers RELATIVE ${PROJECT_SOURCE_DIR} CONFIGURE_DEPENDS cmd/*.h core/*.h disk/*.h net/*.h sim/*.h)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${headers})
  foreach(header ${headers})
    mneme_copy_header(${PROJECT_SOURCE_DIR} ${header} ${mneme_prefixed})
  endforeach()
endfunction()

if(PROJECT_IS_TOP_LEVEL)
  # For the examples, which tests build within this project.
  file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/include)
  file(CREATE_LINK ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/include/mneme SYMBOLIC)
else()
  mneme_write_headers_for_parent()
endif()

function(mneme_use_headers target)
  target_compile_features(${target} PUBLIC cxx_std_23)
  target_include_directories(${target} INTERFACE $<INSTALL_INTERFACE:include>)
  if(PROJECT_IS_TOP_LEVEL)
    target_include_directories(${target} PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}>
                               INTERFACE $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/include>)
  else()
    target_include_directories(${target} BEFORE PRIVATE ${PROJECT_SOURCE_DIR})
    target_include_directories(${target} SYSTEM INTERFACE $<BUILD_INTERFACE:${mneme_prefixed}>)
  endif()
endfunction()
