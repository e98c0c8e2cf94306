# Writes all scenarios of a folder into a C++ file, so that the program contains them. kv, the default, comes first.
#
#   cmake -DLIBRARY=FOLDER -DOUTPUT=FILE.cc -P embed_scenarios.cmake
file(GLOB files ${LIBRARY}/*.toml)
list(SORT files)
file(GLOB guests ${LIBRARY}/../../guest/scenarios/*.toml)
list(APPEND files ${guests})
set(default ${LIBRARY}/kv.toml)
list(REMOVE_ITEM files ${default})
set(text "#include \"cmd/systems/kv_system.h\"\n\nnamespace mneme::cmd {\n\nstd::span<const BuiltInScenario> built_in_scenarios() {\n  static constexpr BuiltInScenario all[] = {\n")
foreach(file ${default} ${files})
  get_filename_component(name ${file} NAME_WE)
  file(READ ${file} content)
  string(APPEND text "      {\"${name}\", R\"toml(${content})toml\"},\n")
endforeach()
string(APPEND text "  };\n  return all;\n}\n\n}  // namespace mneme::cmd\n")
file(WRITE ${OUTPUT} "${text}")
