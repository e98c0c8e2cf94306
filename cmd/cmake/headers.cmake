# The headers of the package. Each is installed with the headers that it includes (install_headers.cmake).

# What other projects are meant to include.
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
    sim/faults/fault.h sim/faults/faults.h sim/faults/words.h
    sim/run/inspector.h sim/run/oracles.h sim/run/run.h sim/run/system.h sim/run/workload.h
    sim/run/test_case.h
    sim/world/fate.h sim/world/machine.h sim/world/network.h sim/world/options.h sim/world/world.h
    sim/world/world_options.h)

# Copies `source`/`header` to `folder`/mneme/`header`. Its own #include lines get the same prefix, so that they cannot be
# confused with folders of the project that uses it.
function(mneme_copy_header source header folder)
  file(READ ${source}/${header} text)
  string(REGEX REPLACE "#include \"(cmd|core|disk|net|sim)/" "#include \"mneme/\\1/" text "${text}")
  file(CONFIGURE OUTPUT ${folder}/mneme/${header} CONTENT "@text@" @ONLY)
endfunction()
