# Tests of the built binary with real processes, sockets and files. Each test ends the processes that it has started,
# and limits its own time. With exit code 77 the test is skipped, and prints what this machine lacks.
function(mneme_real_test name script)
  add_test(NAME real_${name}
           COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${script} $<TARGET_FILE:mneme> ${ARGN})
  set_tests_properties(real_${name} PROPERTIES LABELS real SKIP_RETURN_CODE 77 TIMEOUT 240 RUN_SERIAL ON)
endfunction()

mneme_real_test(differential differential.py)
mneme_real_test(differential_follower differential.py --follower --seed 2 --commands 3000)
mneme_real_test(transcripts transcripts.py)
mneme_real_test(scripts scripts.py)
mneme_real_test(cluster cluster.py)
mneme_real_test(shards shards.py)
mneme_real_test(replace replace.py)
mneme_real_test(outside outside.py)
mneme_real_test(starting starting.py)
mneme_real_test(hostile hostile.py)
mneme_real_test(strangers strangers.py)
mneme_real_test(foreign foreign.py)
mneme_real_test(exhaustion exhaustion.py)
mneme_real_test(passwords passwords.py)
mneme_real_test(clients clients.py)
mneme_real_test(expiry expiry.py)
mneme_real_test(answers answers.py)
mneme_real_test(syncs syncs.py)
mneme_real_test(typed_input typed_input.py)
mneme_real_test(mishaps mishaps.py)
mneme_real_test(packet_loss packet_loss.py)
mneme_real_test(keyspace keyspace.py)
mneme_real_test(oversized oversized.py)
mneme_real_test(bench bench.py)
mneme_real_test(beyond_memory beyond_memory.py)
mneme_real_test(full_disk full_disk.py)
mneme_real_test(damaged_files damaged_files.py)
mneme_real_test(apps ../apps/run.py --on three)
mneme_real_test(apps_failover ../apps/run.py --on failover)

# These wait for timeouts, or try many cases of one kind.
set(slow answers beyond_memory exhaustion expiry full_disk hostile keyspace mishaps outside packet_loss replace
         strangers syncs typed_input)
list(APPEND slow apps apps_failover)  # these need large packages
list(TRANSFORM slow PREPEND real_)
set_property(TEST ${slow} APPEND PROPERTY LABELS slow)
