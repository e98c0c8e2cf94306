# Test code runs only once, so optimising it takes longer than it saves, unless a test has long loops of its own.
mneme_precompile(test_precompiled -O0)
function(mneme_test_code target has_loops)
  if(has_loops)
    target_compile_options(${target} PRIVATE $<$<CONFIG:Release>:-O1>)
    mneme_use_precompiled(${target} mneme_precompiled)
  else()
    target_compile_options(${target} PRIVATE -O0)
    mneme_use_precompiled(${target} test_precompiled)
  endif()
endfunction()

# Takes tests out of script/test, and gives them to a part of .ci/nightly.
function(mneme_nightly part)
  file(STRINGS ${CMAKE_SOURCE_DIR}/.ci/nightly known REGEX "^#   ${part} ")
  if(NOT known)
    message(FATAL_ERROR ".ci/nightly has no part '${part}', so nothing would run ${ARGN}")
  endif()
  foreach(test ${ARGN})
    if(TEST ${test})
      set_property(TEST ${test} APPEND PROPERTY LABELS slow ${part})
    endif()
  endforeach()
endfunction()

# Each folder under tests/unit becomes one test program: tests/unit/raft becomes unit_raft.
if(Catch2_VERSION VERSION_LESS 3)
  add_library(test_main STATIC unit/main.cc)
  target_link_libraries(test_main PUBLIC Catch2::Catch2 mneme_base)
  mneme_test_code(test_main FALSE)
else()
  add_library(test_main INTERFACE)
  target_link_libraries(test_main INTERFACE Catch2::Catch2WithMain)
endif()

include(joined.cmake)
set(CMAKE_UNITY_BUILD OFF)

# Adds unit_FOLDER and links it with LIBRARIES. Does nothing if one of the libraries does not exist.
# FULL: also adds the nightly test full_unit_FOLDER, which runs the full form (unit/forms.h).
# FIRST: libraries to link before the tests. The linker keeps the first copy of an inline function, and the tests' copy
# is not optimised.
function(mneme_unit_test folder)
  cmake_parse_arguments(arg "LOOPS;FULL" "" "LIBRARIES;FIRST" ${ARGN})
  file(GLOB sources CONFIGURE_DEPENDS unit/${folder}/*.cc)
  foreach(library ${arg_LIBRARIES})
    if(NOT TARGET ${library})
      return()
    endif()
  endforeach()
  if(NOT sources)
    return()
  endif()
  mneme_join_tests(unit_${folder} sources)
  add_executable(unit_${folder} ${sources})
  target_link_libraries(unit_${folder} PRIVATE test_main ${arg_LIBRARIES})
  target_compile_definitions(unit_${folder} PRIVATE MNEME_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
  mneme_test_code(unit_${folder} ${arg_LOOPS})
  foreach(library ${arg_FIRST})
    target_link_options(unit_${folder} PRIVATE LINKER:--whole-archive,$<TARGET_FILE:${library}>,--no-whole-archive)
  endforeach()
  add_test(NAME unit_${folder} COMMAND unit_${folder})
  if(arg_FULL)
    add_test(NAME full_unit_${folder} COMMAND unit_${folder})
    set_tests_properties(full_unit_${folder} PROPERTIES ENVIRONMENT MNEME_TEST_FULL=1)
    mneme_nightly(seeds full_unit_${folder})
  endif()
endfunction()

mneme_unit_test(base LIBRARIES mneme_base)
mneme_unit_test(common LIBRARIES mneme_common mneme_heap)
mneme_unit_test(input LIBRARIES mneme_input)
mneme_unit_test(tidy LOOPS LIBRARIES mneme_base)
mneme_unit_test(fiber LIBRARIES mneme_fiber)
mneme_unit_test(message LIBRARIES mneme_message mneme_run)
mneme_unit_test(raft LOOPS FULL LIBRARIES mneme_raft)
mneme_unit_test(storage LIBRARIES mneme_storage)
mneme_unit_test(kv FULL LIBRARIES mneme_kv mneme_protocol FIRST mneme_kv)
mneme_unit_test(search LIBRARIES mneme_search mneme_sim)
mneme_unit_test(protocol LIBRARIES mneme_protocol)
mneme_unit_test(script LIBRARIES mneme_script)
mneme_unit_test(shard FULL LIBRARIES mneme_shard FIRST mneme_shard)
mneme_unit_test(check LOOPS FULL LIBRARIES mneme_check)
mneme_unit_test(models LOOPS LIBRARIES mneme_run)
mneme_unit_test(wal LOOPS LIBRARIES mneme_wal)
mneme_unit_test(replica LIBRARIES mneme_replica mneme_sim)
mneme_unit_test(node FULL LIBRARIES mneme_faults mneme_http mneme_node mneme_sim
                FIRST mneme_kv mneme_sim mneme_service mneme_node)
mneme_unit_test(recover LIBRARIES mneme_node mneme_sim)
mneme_unit_test(client FULL LIBRARIES mneme_client mneme_node mneme_sim)
mneme_unit_test(backup LIBRARIES mneme_backup)
mneme_unit_test(world LOOPS LIBRARIES mneme_sim)
mneme_unit_test(run LIBRARIES mneme_run)
mneme_unit_test(gdb LIBRARIES mneme_guest)
mneme_unit_test(grammar LIBRARIES mneme_grammar mneme_node)
mneme_unit_test(races LIBRARIES mneme_scenarios)
mneme_unit_test(store LIBRARIES mneme_scenarios)
mneme_unit_test(contract LIBRARIES mneme_net mneme_disk mneme_sim)
target_link_options(unit_contract PRIVATE -Wl,--wrap=io_uring_submit)
# Simulated disks allocate and free whole log segments. By default, malloc maps each anew, at a fault for every page.
set_property(TEST unit_client full_unit_client unit_node full_unit_node unit_store APPEND PROPERTY
             ENVIRONMENT GLIBC_TUNABLES=glibc.malloc.mmap_max=0:glibc.malloc.trim_threshold=1073741824)
set_property(TEST unit_store APPEND PROPERTY ENVIRONMENT MNEME_TEST_FULL=1)  # runs only nightly

# Each script of sim/store/scripts is a test, such as "commands/lists: pops".
add_executable(play_script sim/play_script.cc)
target_link_libraries(play_script PRIVATE mneme_scenarios)
mneme_test_code(play_script FALSE)
foreach(file ${script_files})
  file(READ ${CMAKE_SOURCE_DIR}/sim/store/scripts/${file} text)
  string(REGEX MATCHALL "\n== [^[\n]*[^[\n ]" names "\n${text}")
  list(TRANSFORM names REPLACE "\n== " "")
  string(REPLACE ".txt" "" stem ${file})
  foreach(name ${names})
    add_test(NAME "${stem}: ${name}" COMMAND play_script ${file} ${name})
    set_tests_properties("${stem}: ${name}" PROPERTIES LABELS script)
  endforeach()
endforeach()
# The scripts that `mneme shrink` has written for wrong replies.
file(GLOB shrunk_scripts CONFIGURE_DEPENDS golden/scripts/*.txt)
foreach(file ${shrunk_scripts})
  cmake_path(GET file STEM stem)
  add_test(NAME "golden/${stem}" COMMAND play_script ${file})
  set_tests_properties("golden/${stem}" PROPERTIES LABELS script)
endforeach()

# What a request allocates must stay within twice its charge. A sanitizer keeps its own allocator, which counts nothing.
if(NOT MNEME_ASAN)
  add_executable(greedy_requests greedy/audited_node.cc greedy/main.cc)
  target_link_libraries(greedy_requests PRIVATE mneme_grammar mneme_node mneme_sim)
  mneme_test_code(greedy_requests TRUE)
  add_test(NAME greedy_plain COMMAND greedy_requests --plain 8 --shards 4)
  add_test(NAME greedy_sample COMMAND greedy_requests --sample 50)
  add_test(NAME greedy_documents COMMAND greedy_requests --times json.*)
  # A hundred splits make a hundred shards, whose fixed memory the account does not have.
  add_test(NAME greedy_others COMMAND greedy_requests --times --except json.* --except "mneme.split: copies*")
  set_tests_properties(greedy_documents greedy_others PROPERTIES TIMEOUT 14400)
  # Each request forks the process, which is faster with huge pages.
  set_tests_properties(greedy_sample greedy_documents greedy_others PROPERTIES
                       ENVIRONMENT GLIBC_TUNABLES=glibc.malloc.hugetlb=1)
  mneme_nightly(greedy greedy_documents greedy_others)
endif()

add_library(test_kv_system STATIC ${CMAKE_SOURCE_DIR}/cmd/systems/kv_system.cc)
target_link_libraries(test_kv_system PUBLIC mneme_harness mneme_scenarios)
mneme_test_code(test_kv_system FALSE)

# What script/test --all builds in build/clang, with AddressSanitizer and UndefinedBehaviorSanitizer: the unit tests of
# the parsers, and all fuzz targets.
set(sanitized_units base input protocol script)
list(TRANSFORM sanitized_units PREPEND unit_)
add_custom_target(sanitized_tests DEPENDS ${sanitized_units} unit_check)
list(JOIN sanitized_units "|" sanitized_units)
add_test(NAME sanitized_parsers
         COMMAND ${CMAKE_CTEST_COMMAND} --test-dir ${CMAKE_SOURCE_DIR}/build/clang --output-on-failure --no-tests=error
                 -R "^(${sanitized_units}|fuzz_.*)$")
add_test(NAME sanitized_history_readers COMMAND ${CMAKE_SOURCE_DIR}/build/clang/tests/unit_check
         [command],[files],[formats],[jepsen])

add_subdirectory(fuzz)

# The unit tests of the checker and of the client library must detect every mutant of them. One build is enough.
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_test(NAME checker_mutants COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/mutants/checker.py ${CMAKE_BINARY_DIR})
  add_test(NAME client_mutants
           COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/mutants/checker.py ${CMAKE_BINARY_DIR} --client)
endif()

# The object files of core may import only the symbols in core_imports.txt. The list names source files, so the test
# needs a build that compiles these on their own: build/clang, which script/test makes.
set(core_libraries base fiber env raft protocol script storage kv search shard wal replica cluster transport control service
                   node client backup message)
list(TRANSFORM core_libraries REPLACE "(.+)" "${CMAKE_SOURCE_DIR}/build/clang/libmneme_\\1.a")
add_test(NAME core_imports
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/symbols/core_imports.py ${CMAKE_NM}
                 ${CMAKE_SOURCE_DIR}/tests/symbols/core_imports.txt ${core_libraries})

# Builds of different compilers and optimisation levels must give the same trace hashes for the same seeds. One of
# them has the sanitizers.
add_test(NAME same_everywhere
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/same_everywhere.py 1..20 ${CMAKE_SOURCE_DIR}/build/release/mneme
                 ${CMAKE_SOURCE_DIR}/build/clang/mneme ${CMAKE_SOURCE_DIR}/build/coverage/mneme)
# Runs seeds of all scenarios. Each seed runs again in a process with another memory layout and a poisoning allocator,
# and must give the same trace hash.
add_test(NAME sim_sweep COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/sweep.py $<TARGET_FILE:mneme> --total 200
                                --first 1001 --probes /dev/null --out /tmp/mneme-test-cases)
add_test(NAME sim_default_seeds COMMAND mneme sim --seeds 1..20 --verify -j 1 --out default_cases)
add_test(NAME full_sim_default_seeds COMMAND mneme sim --seeds 1..50 --verify -j 1 --out full_default_cases)
add_test(NAME coverage_thresholds COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/coverage/thresholds.py)
# The first 1,000 seeds of a sweep must pass, and reach all mandatory probes and so many percent of the lines and
# branches of core. See docs/internals/DETECTION.md. A run of the default scenario must take less than 64 MiB.
add_test(NAME sim_coverage COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/coverage/main.py --portion 25 --at-least 83 72
                                   --max-mib 64 --probes ${CMAKE_SOURCE_DIR}/tests/sim/mandatory_probes.txt)
add_test(NAME coverage_report COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/coverage/report_test.py)
add_test(NAME mutants_apply COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/mutants/apply.py)
add_test(NAME mutants_mechanical COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/mutants/mutations_test.py)
add_test(NAME sim_scenario_files
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/scenario_files.py $<TARGET_FILE:mneme>)
add_test(NAME sim_seed_parts COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/seed_parts.py $<TARGET_FILE:mneme>)
add_test(NAME sim_seed_kinds COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/seed_kinds.py $<TARGET_FILE:mneme>)
add_test(NAME sim_summary COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/summary.py $<TARGET_FILE:mneme>)
add_test(NAME script_bootstrap COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/scripts/bootstrap.py)
add_test(NAME script_workflows COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/scripts/workflows.py)
if(NOT MNEME_ASAN)
  add_test(NAME script_install COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/scripts/install.py $<TARGET_FILE:mneme>)
  add_test(NAME script_notices COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/scripts/notices.py $<TARGET_FILE:mneme>)
  set_tests_properties(script_notices PROPERTIES SKIP_RETURN_CODE 77)
endif()
add_test(NAME script_style COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/scripts/style_test.py)
add_test(NAME script_progress COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/scripts/progress.py)
add_test(NAME sim_command_line
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/command_line.py $<TARGET_FILE:mneme>)
add_test(NAME full_sim_command_line
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/command_line.py $<TARGET_FILE:mneme> --full)
add_test(NAME sim_saved_input COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/saved_input.py $<TARGET_FILE:mneme>)
add_test(NAME sim_check_files COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/check_files.py $<TARGET_FILE:mneme>)
add_test(NAME sim_bad_cases COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/bad_cases.py $<TARGET_FILE:mneme>)
add_test(NAME full_sim_bad_cases COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/bad_cases.py $<TARGET_FILE:mneme> 300)
add_test(NAME sim_all_files_lost COMMAND mneme replay ${CMAKE_SOURCE_DIR}/tests/sim/all_files_lost.case)
add_test(NAME sim_replay COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/replay.py $<TARGET_FILE:mneme>)
add_test(NAME full_sim_replay COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/replay.py $<TARGET_FILE:mneme> 16)
add_test(NAME sim_time_travel COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/time_travel.py $<TARGET_FILE:mneme>)
add_test(NAME sim_shrink COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/shrink.py $<TARGET_FILE:mneme>)
add_test(NAME sim_explain COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/explain.py $<TARGET_FILE:mneme>)
add_test(NAME sim_page COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/page.py $<TARGET_FILE:mneme>)
add_test(NAME sim_corpus COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/corpus.py $<TARGET_FILE:mneme>)
add_test(NAME sim_reports COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/reports.py $<TARGET_FILE:mneme>)
add_test(NAME sim_ci_files COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/ci_files.py $<TARGET_FILE:mneme>)
# `mneme sim --verify` must detect runs that differ. `unsteady` is a mneme with such runs.
add_executable(unsteady sim/unsteady.cc $<TARGET_OBJECTS:mneme>)
target_link_libraries(unsteady PRIVATE $<TARGET_PROPERTY:mneme,LINK_LIBRARIES>)
target_link_options(unsteady PRIVATE $<TARGET_PROPERTY:mneme,LINK_OPTIONS>
                    -Wl,--wrap=_ZN5mneme3sim6run_kvERKNS0_6RecipeERKNS0_8RunHooksE)
add_test(NAME sim_verify_finds
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/verify_finds.py $<TARGET_FILE:mneme> $<TARGET_FILE:unsteady>)
add_test(NAME sim_branching
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/branching.py $<TARGET_FILE:mneme> $<TARGET_FILE:unsteady>)
# Reports must be true and harmless whatever a system does. `odd_systems` has systems whose runs are hard to report.
add_executable(odd_systems sim/odd_systems.cc)
target_link_libraries(odd_systems PRIVATE mneme_harness)
mneme_test_code(odd_systems FALSE)
foreach(test verdicts users_text)
  add_test(NAME sim_${test} COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/${test}.py $<TARGET_FILE:mneme>
                                    $<TARGET_FILE:odd_systems>)
endforeach()
add_executable(story_systems sim/story_systems.cc)
target_link_libraries(story_systems PRIVATE mneme_harness)
mneme_test_code(story_systems FALSE)
add_test(NAME sim_stories
         COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/stories.py $<TARGET_FILE:mneme> $<TARGET_FILE:story_systems>)
add_executable(replacer sim/replacer.cc)
target_link_libraries(replacer PRIVATE mneme_harness)
mneme_test_code(replacer FALSE)
add_test(NAME sim_crash_points COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/crash_points.py $<TARGET_FILE:replacer>)
add_test(NAME sim_cycle_page COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/cycle_page.py $<TARGET_FILE:odd_systems>)
set_tests_properties(sim_cycle_page PROPERTIES RUN_SERIAL ON)

# The examples are built without sanitizers, so they cannot be linked with a package that has them.
if(NOT MNEME_ASAN)
  add_test(NAME sim_examples
           COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/sim/examples.py ${CMAKE_BINARY_DIR})
endif()

# Ordinary C++ in a simulation: reports of crashes and hangs, and the package in another team's project.
if(NOT MNEME_ASAN)
  add_executable(mistakes cpp/mistakes.cc)
  target_link_libraries(mistakes PRIVATE mneme_harness)
  mneme_test_code(mistakes FALSE)
  add_test(NAME cpp_mistakes COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/cpp/mistakes.py $<TARGET_FILE:mistakes>)
  add_test(NAME cpp_package COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/cpp/package.py ${CMAKE_BINARY_DIR})
  if(CCACHE)
    set_tests_properties(cpp_package sim_examples PROPERTIES ENVIRONMENT CMAKE_CXX_COMPILER_LAUNCHER=${CCACHE})
  endif()
endif()

# Tests with stock programs under the simulator. They are skipped where the kernel or a container forbids guests.
if(NOT MNEME_ASAN)
  foreach(test antithesis calls compose_peer containers crashes disks findings flaky inspection machine outages scenarios stacks
               verdicts workplace)
    add_test(NAME guest_${test} COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/guest/${test}.py $<TARGET_FILE:mneme>)
    set_tests_properties(guest_${test} PROPERTIES SKIP_RETURN_CODE 77)
  endforeach()
  add_test(NAME full_guest_calls COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/guest/calls.py $<TARGET_FILE:mneme> 1..6)
  add_test(NAME full_guest_flaky
           COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/guest/flaky.py $<TARGET_FILE:mneme> --full sound_twins_pass)
  set_tests_properties(full_guest_calls full_guest_flaky PROPERTIES SKIP_RETURN_CODE 77)
  foreach(test cores debugger)  # these need gdb
    add_test(NAME guest_${test} COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/guest/${test}.py $<TARGET_FILE:mneme>)
    set_tests_properties(guest_${test} PROPERTIES SKIP_RETURN_CODE 77)
  endforeach()
  add_test(NAME guest_sequences
           COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/guest/sequences/compare.py $<TARGET_FILE:mneme>)
  add_test(NAME guest_network COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/guest/network.py $<TARGET_FILE:mneme>)
  set_tests_properties(guest_network guest_sequences PROPERTIES SKIP_RETURN_CODE 77)
endif()

# script/test runs tests side by side. These use real clocks or a browser, so they run alone.
set_tests_properties(unit_contract sim_page PROPERTIES RUN_SERIAL ON)
set_tests_properties(unit_contract PROPERTIES LABELS real)  # waits for real sockets, while other tests are built

# Tests with real nodes. ctest -L real runs these tests, and ctest -LE real leaves them out.
set(run_pytest /usr/bin/python3 -B -m pytest --verbose --mneme=$<TARGET_FILE:mneme>)
if(NOT MNEME_ASAN)
  add_subdirectory(real)
endif()

# An example as three real servers. Not labelled `real`: it needs no quiet machine, and is built with the other tests.
add_executable(real_log ${CMAKE_SOURCE_DIR}/sim/examples/replicated_log.cc)
target_link_libraries(real_log PRIVATE mneme::runtime)
mneme_test_code(real_log FALSE)
add_test(NAME runtime_replicated_log COMMAND ${run_pytest} ${CMAKE_SOURCE_DIR}/tests/real/replicated_log.py)

# The simulator's model of the data types must agree with Redis. Not labelled `real`, for the same reasons.
add_executable(type_model real/type_model.cc)
target_link_libraries(type_model PRIVATE mneme_scenarios)
mneme_test_code(type_model FALSE)
add_test(NAME sim_type_model COMMAND ${run_pytest} ${CMAKE_SOURCE_DIR}/tests/real/type_model.py)
set_tests_properties(sim_type_model PROPERTIES SKIP_RETURN_CODE 77)

# The files of every release open, and all that the manual of the last release shows still exists.
add_test(NAME released_files COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/released/files.py $<TARGET_FILE:mneme>)
if(NOT MNEME_ASAN)
  add_library(shifted_clock MODULE released/shifted_clock.cc)
  add_test(NAME released_data COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/released/data.py $<TARGET_FILE:mneme>
                                      $<TARGET_FILE:shifted_clock>)
  add_test(NAME released_interface
           COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/released/interface.py $<TARGET_FILE:mneme>)
  set_tests_properties(released_data released_interface PROPERTIES LABELS real TIMEOUT 600)
endif()

# Measures how alike runs are if one item of the plan is left out.
add_executable(alike sim/alike.cc)
target_link_libraries(alike PRIVATE mneme_scenarios)
mneme_test_code(alike FALSE)
add_test(NAME sim_alike COMMAND alike 1 40)

add_executable(saved_cases sim/saved_cases.cc)
target_link_libraries(saved_cases PRIVATE test_kv_system)
mneme_test_code(saved_cases FALSE)
add_test(NAME sim_saved_cases COMMAND saved_cases 40 15 ${CMAKE_SOURCE_DIR}/build/clang/mneme 29)
# With this check, which is off in GCC, a seed takes half as long again.
set_tests_properties(same_everywhere sim_saved_cases PROPERTIES ENVIRONMENT ASAN_OPTIONS=detect_stack_use_after_return=0)

# The manual: generated pages are current, links and paths exist, and printed commands work.
add_test(NAME docs_reference COMMAND ${CMAKE_SOURCE_DIR}/script/docs --check $<TARGET_FILE:mneme>)
add_test(NAME docs_pages COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/docs/pages.py)
add_test(NAME docs_bench_tables COMMAND python3 -B ${CMAKE_SOURCE_DIR}/tests/bench/tables_test.py)
add_test(NAME docs_commands COMMAND python3 ${CMAKE_SOURCE_DIR}/tests/docs/commands.py $<TARGET_FILE:mneme>)
set_tests_properties(docs_commands PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 1200)

# These take long, or need build/clang or large packages. real/CMakeLists.txt has more of them.
mneme_nightly(clang core_imports same_everywhere sanitized_history_readers sanitized_parsers sim_coverage sim_saved_cases)
mneme_nightly(seeds sim_alike sim_branching sim_ci_files sim_cycle_page sim_page sim_seed_parts sim_stories sim_sweep
              unit_store)
mneme_nightly(seeds full_guest_calls full_guest_flaky full_sim_bad_cases full_sim_command_line full_sim_default_seeds
              full_sim_replay)
mneme_nightly(mutants checker_mutants client_mutants)
mneme_nightly(guests guest_antithesis guest_containers guest_crashes guest_disks guest_machine guest_network
              guest_inspection guest_outages guest_stacks
              guest_scenarios guest_sequences guest_verdicts)
mneme_nightly(peers guest_compose_peer)
mneme_nightly(guests guest_cores guest_debugger)
mneme_nightly(library cpp_mistakes cpp_package docs_commands sim_examples)
# A new build folder has no record of times. The longest tests that use one core begin first, so none ends alone.
set_tests_properties(sanitized_parsers sim_saved_cases unit_store PROPERTIES COST 500)
set_tests_properties(unit_check unit_node unit_raft sim_default_seeds PROPERTIES COST 50)

# script/test builds only what the chosen tests need: build/clang and build/coverage for the label `clang`, and the
# programs of slow tests for the label `slow`.
get_directory_property(programs BUILDSYSTEM_TARGETS)
get_directory_property(fuzz_programs DIRECTORY fuzz BUILDSYSTEM_TARGETS)
list(REMOVE_ITEM programs alike mistakes sanitized_tests saved_cases story_systems unit_store)
add_custom_target(quick_tests)
add_dependencies(quick_tests mneme torture_clients ${programs} ${fuzz_programs})
