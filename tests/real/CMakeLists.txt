# Tests of the built binary with real processes, sockets and files. Each file NAME.py is the ctest test real_NAME.
# Exit code 77 means that this machine lacks something for all tests of the file; their output says what.
function(mneme_real_test name)
  add_test(NAME real_${name} COMMAND ${ARGN})
  set_tests_properties(real_${name} PROPERTIES LABELS real SKIP_RETURN_CODE 77 TIMEOUT 960)
endfunction()

set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(peers ${CMAKE_SOURCE_DIR}/build/peers)
set(valkey --server=${peers}/valkey-server/bin/valkey-server)
set(redis_8 --server=${peers}/redis-server/bin/redis-server)

# The tests of these files that have the marker `nightly` are a second ctest test, real_NAME_nightly.
set(partly_nightly clients differential eviction pipelines_and_large_requests replica_catch_up
                   same_results_as_valkey search sentinel sharded_search)
set(options_of_differential_nightly ${valkey})
set(options_of_kubernetes_updates --kubernetes=${peers}/kubernetes-server/bin)

file(GLOB files CONFIGURE_DEPENDS RELATIVE ${here} *.py)
list(TRANSFORM files REPLACE "\\.py$" "")
list(REMOVE_ITEM files conftest harness replicated_log type_model)  # ../CMakeLists.txt has the last two
foreach(name ${files})
  set(command ${run_pytest} ${here}/${name}.py ${options_of_${name}})
  if(name IN_LIST partly_nightly)
    mneme_real_test(${name} ${command} -m "not nightly")
    mneme_real_test(${name}_nightly ${command} -m nightly ${options_of_${name}_nightly})
  else()
    mneme_real_test(${name} ${command})
  endif()
endforeach()

# The same tests with newer servers. They are skipped until .ci/nightly has installed these.
foreach(name import_and_export import_consistency import_follow import_from_changing_source migration)
  foreach(server valkey redis_8)
    mneme_real_test(${name}_${server} ${run_pytest} ${here}/${name}.py ${${server}})
    mneme_nightly(peers real_${name}_${server})
  endforeach()
endforeach()

# The scripts of tests/apps.
function(mneme_app_test name script)
  mneme_real_test(${name} /usr/bin/python3 -B ${CMAKE_SOURCE_DIR}/tests/apps/${script} $<TARGET_FILE:mneme> ${ARGN})
endfunction()

mneme_app_test(one_app run.py rq --on three)
mneme_app_test(apps run.py --on three)
mneme_app_test(apps_failover run.py --on failover)
mneme_app_test(resharded_queue resharded_queue.py)
foreach(library bullmq sidekiq laravel)
  mneme_app_test(backlog_${library} backlog.py --only ${library})
  set_tests_properties(real_backlog_${library} PROPERTIES RUN_SERIAL ON TIMEOUT 1800)
  mneme_nightly(apps real_backlog_${library})
endforeach()

# The tests run side by side, each with its own ports and folders (harness.py). Only these run alone, because they judge
# times on the wall clock, or need a leader that stays in office with blocking I/O.
set_tests_properties(real_answers real_expiry real_strangers real_syncs real_transcripts PROPERTIES RUN_SERIAL ON)
set_tests_properties(real_greedy_requests PROPERTIES RUN_SERIAL ON TIMEOUT 1800)
set_tests_properties(real_memory_bound PROPERTIES RUN_SERIAL ON TIMEOUT 900)

# These keep a core or the disk busy, so each counts as two tests. They take longest, so they begin first.
set(busy apps_failover beyond_memory clients_nightly costly_inputs fatal_entry hostile long_replies outside torture)
list(TRANSFORM busy PREPEND real_)
set_tests_properties(${busy} PROPERTIES PROCESSORS 2 COST 100)
set_tests_properties(real_packet_loss PROPERTIES COST 50)

# These wait for timeouts, or try many cases of one kind.
set(slow answers beyond_memory btrfs changed_disks_and_addresses clients_nightly costly_inputs exhaustion expiry
         full_disk greedy_requests hostile keyspace_scan large_values late_address memory_bound outside packet_loss
         pipelines_and_large_requests_nightly replace replica_catch_up_nightly same_results_as_valkey_nightly
         search_nightly sharded_search_nightly sick_node sick_states strangers syncs torture typed_input)
list(TRANSFORM slow PREPEND real_)
mneme_nightly(nodes ${slow})
mneme_nightly(apps real_apps real_apps_failover real_exporter real_monitoring real_package real_sentinel_nightly
              real_release real_stateful_set real_eviction_nightly real_resharded_queue real_backup_alerts)
mneme_nightly(peers real_differential_nightly real_import_from_changing_source real_kubernetes_updates)
