cmake_minimum_required(VERSION 4.4)
project(mneme VERSION 0.2.0 LANGUAGES CXX)  # of the next release; see CHANGELOG.md

include(cmd/cmake/compiler.cmake)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and scanning would preprocess every file once more
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
else()
  add_compile_options(-w -UMNEME_NO_SHORT_MACROS)  # undoes what the other project has set for all its folders
endif()
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()
option(MNEME_STORE "Build the program mneme with the store; OFF: only the libraries of the simulator and the runtime"
       ${PROJECT_IS_TOP_LEVEL})
# The files of a library are compiled together, so their headers are parsed once. That halves the time.
if(NOT DEFINED CMAKE_UNITY_BUILD)
  set(CMAKE_UNITY_BUILD ON)
endif()
if(NOT DEFINED CACHE{CMAKE_UNITY_BUILD_BATCH_SIZE})
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 48)
endif()
set(MNEME_FILES_PER_UNIT "" CACHE STRING "Compile at most so many files together: a slower first build, faster edits")
if(MNEME_FILES_PER_UNIT)
  cmake_language(DEFER CALL mneme_divide_units)
endif()

find_program(CCACHE ccache)
if(CCACHE)
  # ccache makes paths below its base directory relative, so all clones share one cache. __FILE__ then begins with the
  # way from the build directory to the sources, which is removed again.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1 ${CCACHE})
  file(RELATIVE_PATH to_sources ${CMAKE_BINARY_DIR} ${PROJECT_SOURCE_DIR})
  add_compile_options(-ffile-prefix-map=${to_sources}=)
endif()
find_program(MOLD mold)
if(MOLD)
  add_link_options(-fuse-ld=mold)
endif()

add_compile_options(-Wall -Wextra -Wno-missing-field-initializers -fno-omit-frame-pointer -g1
                    -ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-Wno-dangling-pointer)  # lists have their elements on the stacks of waiting fibers
  add_compile_options(--param=ggc-min-heapsize=786432)  # KiB; with less, GCC spends 7 % of its time collecting garbage
else()
  # With its heap in huge pages, Clang is up to a tenth faster. GCC maps its own pages.
  list(PREPEND CMAKE_CXX_COMPILER_LAUNCHER env GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864)
endif()
# For CI. A newer compiler may have new warnings, which must not keep a user from building.
option(MNEME_WERROR "Make warnings errors; so does the environment variable MNEME_WERROR=ON" OFF)
if(MNEME_WERROR OR "$ENV{MNEME_WERROR}")
  add_compile_options(-Werror)
elseif(CMAKE_BUILD_TYPE STREQUAL "Release")
  # fmt checks format strings by instantiating a parser for each list of argument types, which takes a twentieth of the
  # build. CI and the debug builds do that; a user's build compiles the same strings.
  add_compile_definitions(FMT_CONSTEVAL=)
endif()
option(MNEME_SEPARATE_CORE "Compile files of core on their own where tests/symbols needs it" OFF)
option(MNEME_ASAN "Build with AddressSanitizer and UndefinedBehaviorSanitizer" OFF)
if(MNEME_ASAN)
  add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=undefined)
  add_link_options(-fsanitize=address,undefined)
endif()

# Profile-guided optimisation of core, sim, net and disk with GCC. `script/build profiled` goes through both stages.
set(MNEME_PROFILE "" CACHE STRING "generate: count what runs do; use: optimise by those counts")
if(MNEME_PROFILE STREQUAL "generate")
  set(profile_options -fprofile-generate)
  add_link_options(-fprofile-generate -Wl,--undefined=__gcov_dump)
elseif(MNEME_PROFILE STREQUAL "use")
  # Fibers leave functions without returning, so the counts need correction. Where the options of this stage
  # change a function's control flow, it is compiled without counts.
  set(profile_options -fprofile-use -fprofile-correction -Wno-missing-profile -Wno-coverage-mismatch -flto -fno-plt)
  add_link_options(-flto=auto -fuse-ld=bfd -w)
endif()

option(MNEME_COVERAGE "Count the lines and branches of core that runs reach; needs Clang. See script/coverage" OFF)
if(MNEME_COVERAGE)
  add_compile_options(-fprofile-instr-generate=/dev/null -fcoverage-mapping -fcoverage-compilation-dir=.
                      -Xclang=-fprofile-list=counted_files.txt)  # without -Xclang, ccache would cache nothing
  file(CONFIGURE OUTPUT counted_files.txt CONTENT "source:*core/*=allow\ndefault:skip\n")
  add_link_options(-fprofile-instr-generate)
endif()

# Dependencies of the simulator, each with its purpose.
find_package(Boost CONFIG REQUIRED context)      # fibers: the assembly that switches stacks
find_package(fmt REQUIRED)                       # formats text; compiles faster than std::format
find_path(XXHASH_INCLUDE xxhash.h REQUIRED)      # XXH3 checksums and trace hashes (header only)
find_package(nlohmann_json REQUIRED)             # --json, logs, a node's status, and histories in JSON lines
find_package(CLI11 REQUIRED)                     # flags and help
find_package(tomlplusplus REQUIRED)              # scenario, case and configuration files
find_library(DW dw REQUIRED)                     # the functions and lines of stacks

include(cmd/cmake/precompiled.cmake)
mneme_precompile(mneme_precompiled)

# The commands wait for nodes or for seeds: compiling them with -O3 takes half as long again and gains nothing. Without
# the store, they are a third of what a new user compiles before the first seed.
if(MNEME_STORE)
  set(command_level -O1)
  set(command_precompiled mneme_precompiled)
else()
  set(command_level -O0)
  set(command_precompiled mneme_unoptimised_precompiled)
  mneme_precompile(${command_precompiled} $<$<CONFIG:Release>:-O0>)
endif()

# Seeds, GET and SET spend about 1 % of their time in the code with this level, which compiles in three fifths of the
# time of -O2 or -O3. Users do wait for that code, as in searches, so the build for releases optimises it fully.
set(off_path -O1)
if(MNEME_PROFILE)
  set(off_path -O2)
endif()

include(cmd/cmake/libraries.cmake)
include(cmd/cmake/include_paths.cmake)

# Compiles the page FOLDER/NAME.html into a target, as a string_view of the namespace mneme::cmd.
function(mneme_embed_page target folder name constant)
  set(script ${PROJECT_SOURCE_DIR}/cmd/cmake/embed_page.cmake)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*)
  add_custom_command(OUTPUT ${name}_page.cc DEPENDS ${sources} ${script}
                     COMMAND ${CMAKE_COMMAND} -DPAGE=${PROJECT_SOURCE_DIR}/${folder}/${name}
                             -DCONSTANT=${constant} -DOUTPUT=${name}_page.cc -P ${script})
  target_sources(${target} PRIVATE ${PROJECT_BINARY_DIR}/${name}_page.cc)
  set_property(SOURCE ${PROJECT_BINARY_DIR}/${name}_page.cc PROPERTY SKIP_UNITY_BUILD_INCLUSION ON)
  # Without a target of its own, a generated file waits for all libraries of its user, and so does that user's compilation.
  add_custom_target(mneme_${name}_page DEPENDS ${name}_page.cc)
  add_dependencies(${target} mneme_${name}_page)
endfunction()

# --- The simulator for any system
mneme_library(mneme_base core/base DEPENDS fmt::fmt)
target_include_directories(mneme_base PRIVATE ${XXHASH_INCLUDE})
mneme_library(mneme_fiber core/fiber DEPENDS mneme_base Boost::context)
mneme_library(mneme_env core/env DEPENDS mneme_fiber)
mneme_library(mneme_message core/message OPTIMISE ${off_path} DEPENDS mneme_env)
mneme_library(mneme_check sim/check OPTIMISE ${off_path} DEPENDS mneme_base nlohmann_json::nlohmann_json)
mneme_group(mneme_check all .)
mneme_library(mneme_sim sim/world DEPENDS mneme_env)
mneme_library(mneme_faults sim/faults OPTIMISE -O1 DEPENDS mneme_sim)
mneme_library(mneme_run sim/run OPTIMISE -O1 DEPENDS mneme_faults mneme_check ${DW})

execute_process(COMMAND git -C ${PROJECT_SOURCE_DIR} describe --always --dirty OUTPUT_VARIABLE MNEME_REVISION
                OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
execute_process(COMMAND git -C ${PROJECT_SOURCE_DIR} rev-parse --path-format=absolute --git-path logs/HEAD
                OUTPUT_VARIABLE head_log OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(EXISTS "${head_log}")
  # Recipes name the build: a build after a commit must not name the one before.
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${head_log}")
endif()
mneme_library(mneme_input cmd/input OPTIMISE ${command_level} DEPENDS mneme_env tomlplusplus::tomlplusplus)
mneme_library(mneme_common cmd/common WITHOUT program_build OPTIMISE ${command_level}
              DEPENDS mneme_input $<BUILD_INTERFACE:CLI11::CLI11>)
# The main function of any simulation: sim, replay, shrink, explain, corpus, check and scenarios.
file(GLOB_RECURSE harness_sources CONFIGURE_DEPENDS cmd/common/program_build.cc cmd/explain/*.cc cmd/sim/*.cc)
add_library(mneme_harness STATIC ${harness_sources})
mneme_embed_page(mneme_harness cmd/explain/page explain kPageTemplate)
set_target_properties(mneme_harness PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
mneme_use_headers(mneme_harness)
# Has code that runs before main(), which only test programs are to link.
set_property(SOURCE cmd/sim/test_case.cc PROPERTY SKIP_UNITY_BUILD_INCLUSION ON)
function(mneme_command_code target)
  target_compile_options(${target} PRIVATE $<$<CONFIG:Release>:${command_level}>)
  mneme_use_precompiled(${target} ${command_precompiled})
endfunction()
mneme_command_code(mneme_harness)
target_link_libraries(mneme_harness PUBLIC mneme_run mneme_message mneme_common)
set_source_files_properties(cmd/common/build_id.cc PROPERTIES COMPILE_DEFINITIONS MNEME_REVISION="${MNEME_REVISION}")

# --- Real processes for any system. They need nothing that the simulator does not need.
find_package(Threads REQUIRED)  # helper threads: file I/O without io_uring, and name lookup
find_library(URING uring)       # file I/O that does not block the reactor, if the kernel permits it
mneme_library(mneme_net net WITHOUT "tls(_context)?" DEPENDS mneme_env Threads::Threads nlohmann_json::nlohmann_json)
if(URING)
  mneme_library(mneme_disk disk WITHOUT no_uring DEPENDS mneme_env Threads::Threads ${URING})
else()
  mneme_library(mneme_disk disk WITHOUT uring DEPENDS mneme_env Threads::Threads)
endif()
mneme_library(mneme_runtime cmd/runtime OPTIMISE ${command_level}
              DEPENDS mneme_net mneme_disk mneme_message mneme_common nlohmann_json::nlohmann_json)
target_compile_definitions(mneme_runtime INTERFACE MNEME_RUNTIME)

# Without the store, a short build counts for more than the last percent of speed.
function(mneme_lower_optimisation level)
  foreach(library ${ARGN})
    target_compile_options(mneme_${library} PRIVATE $<$<CONFIG:Release>:${level}>)
  endforeach()
endfunction()
if(NOT MNEME_STORE)
  mneme_lower_optimisation(-O2 sim)
  mneme_lower_optimisation(-O1 check message net disk)
  mneme_lower_optimisation(-Og faults run)
endif()

# The package for other projects: find_package(mneme), then link with mneme::harness or mneme::runtime.
add_library(mneme::runtime ALIAS mneme_runtime)
add_library(mneme::harness ALIAS mneme_harness)
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)
set(package ${CMAKE_INSTALL_LIBDIR}/cmake/mneme)
set(harness_libraries base fiber env message check sim faults run input common harness)
if(PROJECT_IS_TOP_LEVEL)
  list(APPEND harness_libraries net disk runtime)
else()
  set_target_properties(mneme_net mneme_disk mneme_runtime PROPERTIES EXCLUDE_FROM_ALL ON)  # built if they are linked
endif()
foreach(library ${harness_libraries})
  set_target_properties(mneme_${library} PROPERTIES EXPORT_NAME ${library})
endforeach()
list(TRANSFORM harness_libraries PREPEND mneme_)
install(TARGETS ${harness_libraries} EXPORT mneme COMPONENT harness)
install(EXPORT mneme NAMESPACE mneme:: FILE mneme-targets.cmake DESTINATION ${package} COMPONENT harness)
write_basic_package_version_file(mneme-config-version.cmake COMPATIBILITY SameMinorVersion)
install(FILES cmd/cmake/mneme-config.cmake ${PROJECT_BINARY_DIR}/mneme-config-version.cmake DESTINATION ${package}
        COMPONENT harness)
install(CODE "set(SOURCE \"${PROJECT_SOURCE_DIR}\")" COMPONENT harness)
install(SCRIPT cmd/cmake/install_headers.cmake COMPONENT harness)

if(NOT MNEME_STORE)
  return()
endif()

# --- The store
find_package(OpenSSL 3.0 REQUIRED)                    # TLS, and the proofs and authentication codes between nodes
find_library(URING uring REQUIRED)                    # see above
find_library(LZ4 lz4 REQUIRED)                        # compresses the blocks of sorted files
find_library(LZF lzf REQUIRED)                        # decompresses the strings in payloads of RESTORE
find_library(RE2 re2 REQUIRED)                        # regular expressions in JSONPath, before cluster version 7
find_path(RAPIDJSON_INCLUDE rapidjson/reader.h REQUIRED)  # parses JSON documents
find_library(ROARING roaring REQUIRED)                # search: sets of keys,
find_library(STEMMER stemmer REQUIRED)                # stems,
find_library(UTF8PROC utf8proc REQUIRED)              # lower case,
find_library(HIGHWAY hwy REQUIRED)                    # distances,
find_path(HNSWLIB_INCLUDE hnswlib/hnswlib.h REQUIRED)  # and graphs of vectors
find_library(SYSTEMD systemd REQUIRED)                # sd_notify
find_library(ZLIB z REQUIRED)                         # gzipped files of an import, and images
find_path(CURL_INCLUDE curl/curl.h REQUIRED)          # S3; the tools load the library when they need it
mneme_library(mneme_raft core/raft DEPENDS mneme_base)
mneme_library(mneme_protocol core/protocol DEPENDS mneme_base OpenSSL::Crypto)
mneme_library(mneme_shard core/shard OPTIMISE ${off_path} DEPENDS mneme_base)
mneme_library(mneme_storage core/storage DEPENDS mneme_env ${LZ4})
target_include_directories(mneme_storage PRIVATE ${XXHASH_INCLUDE})
if(CMAKE_CXX_FLAGS MATCHES "-Og")
  target_compile_definitions(mneme_storage PRIVATE XXH_NO_INLINE_HINTS=1)  # GCC cannot follow them at this level
endif()
mneme_library(mneme_script core/script OPTIMISE ${off_path} DEPENDS mneme_fiber mneme_protocol)
include(core/script/lua.cmake)
mneme_library(mneme_kv core/kv DEPENDS mneme_script mneme_shard mneme_storage ${LZF} ${RE2})
mneme_group(mneme_kv machine .)
mneme_group(mneme_kv commands "/(acl|commands)/" ${off_path})
mneme_group(mneme_kv documents_and_transactions "/(json|old|transactions|upkeep)/" ${off_path})
mneme_group(mneme_kv machine /commands/strings[.])
# A fused multiply-add rounds once, so replicas on different processors would compute different distances.
set_source_files_properties(core/kv/commands/geo/sphere.cc PROPERTIES
  COMPILE_OPTIONS -ffp-contract=off SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
mneme_library(mneme_search core/search OPTIMISE ${off_path}
              DEPENDS mneme_kv mneme_env ${ROARING} ${STEMMER} ${UTF8PROC} ${HIGHWAY})
mneme_group(mneme_search all .)
# The headers of these libraries define macros and functions that other files must not meet. Their loops need -O2.
set_source_files_properties(core/search/index/distance.cc core/search/index/graph.cc core/search/index/ids.cc PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON COMPILE_OPTIONS $<$<CONFIG:Release>:-O2>)
mneme_library(mneme_wal core/wal DEPENDS mneme_env mneme_raft)
mneme_library(mneme_replica core/replica DEPENDS mneme_wal mneme_raft mneme_kv mneme_protocol)
mneme_library(mneme_cluster core/cluster OPTIMISE ${off_path} DEPENDS mneme_env mneme_shard)
mneme_library(mneme_transport core/transport DEPENDS mneme_cluster mneme_replica)
mneme_library(mneme_control core/control OPTIMISE -O1 DEPENDS mneme_transport)
mneme_library(mneme_service core/service DEPENDS mneme_control mneme_search nlohmann_json::nlohmann_json)
mneme_group(mneme_service admin . -O1)
mneme_group(mneme_service background "/(notify|transactions|upkeep)/|/local_commands[.]" ${off_path})
mneme_group(mneme_service requests "/(routing|clients)/|/frontend/[^/]+$|/(logins|batch_meter|elements|latency)[.]")
mneme_library(mneme_node core/node OPTIMISE -O1 DEPENDS mneme_service)
mneme_library(mneme_client core/client OPTIMISE ${off_path} DEPENDS mneme_env mneme_kv mneme_protocol)
mneme_library(mneme_backup core/backup OPTIMISE ${off_path} DEPENDS mneme_client)
mneme_library(mneme_grammar sim/store/grammar OPTIMISE -O1 DEPENDS mneme_kv)
mneme_library(mneme_scenarios sim/store WITHOUT "grammar/[a-z_]+" OPTIMISE -O2
              DEPENDS mneme_run mneme_node mneme_client mneme_backup mneme_grammar)
mneme_group(mneme_scenarios drills . -O1)
mneme_group(mneme_scenarios clients /clients/ -O1)
mneme_group(mneme_scenarios races "/races/(arena|comparison|order|plan|race|reference|rights|vocabulary)[.]|/one_redis[.]" -O1)
mneme_group(mneme_scenarios model "/(plan|model|cluster|audit)/" ${off_path})
mneme_group(mneme_scenarios oracles "/oracles/(claims/)?[^/]+$|/guarded_disk[.]")
file(GLOB script_files CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR}/sim/store/scripts sim/store/scripts/*/*.txt)
set(texts "")
foreach(file ${script_files})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS sim/store/scripts/${file})
  file(READ sim/store/scripts/${file} text)
  string(APPEND texts "\n=== ${file}\n${text}")
endforeach()
file(CONFIGURE OUTPUT generated/scripts.inc CONTENT [[R"text(@texts@)text"]] @ONLY)
file(GLOB_RECURSE golden_files CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR}/tests/golden/data tests/golden/data/*)
list(FILTER golden_files EXCLUDE REGEX "^1/")  # was never released
set(rows "")
foreach(file ${golden_files})
  file(READ tests/golden/data/${file} bytes HEX)
  string(REGEX REPLACE ".." [[\\x\0]] bytes "${bytes}")
  string(REGEX REPLACE "^([0-9]+)/(.*)" [[\1, "\2"]] format_and_path ${file})
  string(APPEND rows "{${format_and_path}, \"${bytes}\"sv},\n")
endforeach()
file(CONFIGURE OUTPUT generated/golden_directories.inc CONTENT "@rows@" @ONLY)
set_property(SOURCE sim/store/scripts/text.cc PROPERTY SKIP_UNITY_BUILD_INCLUSION ON)
target_include_directories(mneme_scenarios PRIVATE ${PROJECT_BINARY_DIR}/generated)
add_library(mneme_tls STATIC net/tls.cc net/tls_context.cc)
target_link_libraries(mneme_tls PUBLIC mneme_net OpenSSL::SSL)
mneme_use_precompiled(mneme_tls mneme_precompiled)
mneme_library(mneme_heap cmd/heap OPTIMISE -O1 DEPENDS mneme_common)
mneme_library(mneme_http cmd/store/admin/http OPTIMISE -O1 DEPENDS mneme_service Boost::headers)  # Beast parses HTTP
mneme_library(mneme_import_replica cmd/store/import/replica OPTIMISE -O1 DEPENDS mneme_kv mneme_cluster)

file(GLOB cmd_sources CONFIGURE_DEPENDS cmd/*.cc cmd/store/*.cc cmd/store/*/*.cc cmd/store/import/follow/*.cc
     cmd/systems/*.cc)
file(GLOB guest_readers CONFIGURE_DEPENDS cmd/systems/guest_*.cc)
list(REMOVE_ITEM cmd_sources ${guest_readers})
add_library(mneme_guest_readers STATIC ${guest_readers})
target_link_libraries(mneme_guest_readers PUBLIC mneme_harness)
file(GLOB scenarios CONFIGURE_DEPENDS sim/store/scenarios/*.toml sim/guest/scenarios/*.toml)
add_custom_command(OUTPUT built_in_scenarios.cc DEPENDS ${scenarios} cmd/cmake/embed_scenarios.cmake
                   COMMAND ${CMAKE_COMMAND} -DLIBRARY=${PROJECT_SOURCE_DIR}/sim/store/scenarios -DOUTPUT=built_in_scenarios.cc
                           -P ${PROJECT_SOURCE_DIR}/cmd/cmake/embed_scenarios.cmake)
add_executable(mneme ${cmd_sources} ${PROJECT_BINARY_DIR}/built_in_scenarios.cc)
add_custom_target(mneme_built_in_scenarios DEPENDS built_in_scenarios.cc)
add_dependencies(mneme mneme_built_in_scenarios)
mneme_embed_page(mneme cmd/store/admin/page status kStatusPage)
# The linker takes the first copy of a template's function, so the libraries that are optimised most come first.
target_link_libraries(mneme PRIVATE mneme_kv mneme_replica mneme_sim)
target_link_libraries(mneme PRIVATE mneme_http mneme_guest_readers mneme_scenarios mneme_tls mneme_disk ${SYSTEMD}
                                    ${ZLIB} mneme_import_replica mneme_heap)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  find_library(SECCOMP seccomp REQUIRED)  # the names of system calls
  find_library(ZYDIS Zydis REQUIRED)      # decodes instructions, for RDRAND and breakpoints
  find_library(YAML yaml REQUIRED)        # Compose files
  # Images. The shared library would bring ICU and a dozen others into every node; the static one needs only zlib and zstd.
  find_library(ARCHIVE NAMES libarchive.a archive REQUIRED)
  find_library(ZSTD zstd REQUIRED)
  mneme_library(mneme_guest sim/guest WITHOUT antithesis/library OPTIMISE -O1
                DEPENDS mneme_run mneme_protocol ${SECCOMP} ${ZYDIS})
  mneme_group(mneme_guest kernel .)
  mneme_group(mneme_guest files_and_network "/(files|volumes|network|schedule)/")
  mneme_group(mneme_guest runs "/(protocols|launch|clients|system|test)/")
  mneme_group(mneme_guest inspection "/inspection/|/stacks[.]")
  # A library for guests, so it gets none of this build's options.
  set(library ${PROJECT_SOURCE_DIR}/sim/guest/antithesis/library.cc)
  add_custom_command(OUTPUT generated/sdk_library.inc
                     DEPENDS ${library} sim/guest/antithesis/interface.h sim/guest/host/vdso.h cmd/cmake/embed_bytes.cmake
                     COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -O2 -I${PROJECT_SOURCE_DIR} -fPIC -fno-exceptions
                             -fno-stack-protector -shared -nostdlib -s -o libvoidstar.so ${library}
                             -Wl,-e,mneme_start,-soname,libvoidstar.so,--hash-style=both,--build-id=none
                     COMMAND ${CMAKE_COMMAND} -DINPUT=libvoidstar.so -DOUTPUT=generated/sdk_library.inc
                             -P ${PROJECT_SOURCE_DIR}/cmd/cmake/embed_bytes.cmake)
  add_custom_target(mneme_sdk_library DEPENDS generated/sdk_library.inc)
  add_dependencies(mneme_guest mneme_sdk_library)
  file(GLOB container_readers CONFIGURE_DEPENDS cmd/systems/containers/*.cc)
  target_sources(mneme_guest_readers PRIVATE ${container_readers})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS sim/guest/clients/helper.py)
  file(READ sim/guest/clients/helper.py helper)
  file(CONFIGURE OUTPUT generated/python_helper.inc CONTENT [[R"text(@helper@)text"]] @ONLY)
  target_include_directories(mneme_guest PRIVATE ${PROJECT_BINARY_DIR}/generated)
  target_link_libraries(mneme_guest_readers PUBLIC mneme_guest ${YAML} ${ARCHIVE} ${ZLIB} ${ZSTD})
endif()
# See cmd/systems/counted_memory.cc.
target_link_options(mneme PRIVATE -Wl,--wrap=mmap,--wrap=munmap,--wrap=madvise)
mneme_command_code(mneme)
mneme_command_code(mneme_guest_readers)
add_dependencies(mneme mneme_runtime)  # so that the package can be installed after script/build
include(cmd/cmake/runtime.cmake)
mneme_install_program(mneme store)
foreach(target mneme mneme_service)
  target_compile_definitions(${target} PRIVATE MNEME_VERSION="${PROJECT_VERSION}")
endforeach()

add_subdirectory(tests/bench)
add_subdirectory(tests/torture)
enable_testing()
option(MNEME_REQUIRE_TESTS "Fail if the tests cannot be built" OFF)
if(MNEME_REQUIRE_TESTS)
  find_package(Catch2 REQUIRED)  # unit tests; version 2 or 3
else()
  find_package(Catch2 QUIET)
endif()
if(Catch2_FOUND)
  add_subdirectory(tests)
endif()
