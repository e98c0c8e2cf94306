# find_package(mneme) reads this file.
include(CMakeFindDependencyMacro)
find_dependency(Boost CONFIG COMPONENTS context)
find_dependency(fmt)
find_dependency(nlohmann_json)
find_dependency(Threads)
find_dependency(tomlplusplus)
include(${CMAKE_CURRENT_LIST_DIR}/mneme-targets.cmake)
