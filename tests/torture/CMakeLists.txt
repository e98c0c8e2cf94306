# The clients of script/torture and of tests/real/upgrade.py, which expect the program beside mneme.
add_executable(torture_clients clients.cc)
target_link_libraries(torture_clients PRIVATE mneme_scenarios mneme_input mneme_tls mneme_disk)
target_compile_options(torture_clients PRIVATE $<$<CONFIG:Release>:-O1>)
mneme_use_precompiled(torture_clients mneme_precompiled)
set_target_properties(torture_clients PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
