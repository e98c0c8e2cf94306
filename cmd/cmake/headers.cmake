# The headers of the package. Each is installed with the headers that it includes (install_headers.cmake).

# What other projects are meant to include. A header that has been released stays in one of these lists for good.
set(mneme_public_headers
    core/base/bytes.h core/base/chance.h core/base/check.h core/base/error.h core/base/hash.h core/base/text.h
    core/base/time.h
    core/env/clock.h core/env/disk.h core/env/env.h core/env/network.h core/env/random.h core/env/trace.h
    core/env/workers.h
    core/fiber/fiber.h core/fiber/scope.h core/fiber/sync.h core/fiber/timer.h
    core/fiber/coroutine.h core/fiber/mutex.h core/message/message.h cmd/runtime/runtime.h
    sim/check/checker.h sim/check/formats.h sim/check/history.h
    sim/check/models/built_in.h sim/check/models/files.h sim/check/models/own_model.h sim/check/models/report.h
    sim/run/models.h
    sim/faults/fault.h sim/faults/faults.h
    sim/run/inspector.h sim/run/oracles.h sim/run/run.h sim/run/system.h sim/run/workload.h
    sim/run/test_case.h
    sim/world/fate.h sim/world/machine.h sim/world/options.h sim/world/world.h)

# Internal, but installed by release 764077c.
set(mneme_released_headers
    core/base/histogram.h core/base/ids.h core/base/limits.h core/base/tuning.h core/env/completions.h
    core/fiber/stack.h core/fiber/stack_overflow.h
    sim/check/brute_force.h sim/check/by_revision.h sim/check/command.h sim/check/commit_order.h sim/check/model.h
    sim/check/prepare.h sim/check/reduce.h sim/check/report.h sim/check/search.h sim/check/space.h
    sim/check/unique_writes.h
    sim/faults/edits.h sim/faults/words.h
    sim/run/brancher.h sim/run/branching.h sim/run/draft.h sim/run/necessity.h sim/run/novelty.h sim/run/shrink.h
    sim/run/trials.h sim/run/variation.h)

# Release 764077c installed sim/world/NAME as sim/NAME.
set(mneme_forwarded_headers
    connection.h cpu.h disk.h disk_state.h disk_tree.h event.h fate.h file_content.h link.h machine.h machine_clock.h
    network.h options.h schedule.h sparse_bytes.h trace.h world.h world_options.h)

# Writes a header mneme/sim/NAME below `folder` for each of those.
function(mneme_write_forwarding_headers folder)
  foreach(name ${mneme_forwarded_headers})
    file(CONFIGURE OUTPUT ${folder}/mneme/sim/${name} @ONLY
         CONTENT "// The path of this header in release 764077c.\n#pragma once\n\n#include \"mneme/sim/world/@name@\"\n")
  endforeach()
endfunction()

# Copies `source`/`header` to `folder`/mneme/`header`. Its own #include lines get the same prefix, so that they cannot be
# confused with folders of the project that uses it.
function(mneme_copy_header source header folder)
  file(READ ${source}/${header} text)
  string(REGEX REPLACE "#include \"(cmd|core|disk|net|sim)/" "#include \"mneme/\\1/" text "${text}")
  file(CONFIGURE OUTPUT ${folder}/mneme/${header} CONTENT "@text@" @ONLY)
endfunction()
