# Writes a page into a C++ file as the constant CONSTANT, so that the program contains the page.
# Each {{NAME.css}} and {{NAME.js}} in the HTML file is replaced by that file from the same folder.
#
#   cmake -DPAGE=FOLDER/explain -DCONSTANT=kPage -DOUTPUT=FILE.cc -P embed_page.cmake
file(READ ${PAGE}.html text)
get_filename_component(folder ${PAGE} DIRECTORY)
string(REGEX MATCHALL "{{[a-z_]+[.](css|js)}}" marks "${text}")
foreach(mark ${marks})
  string(REGEX REPLACE "[{}]" "" name ${mark})
  file(READ ${folder}/${name} content)
  string(REPLACE ${mark} "${content}" text "${text}")
endforeach()
file(WRITE ${OUTPUT} "#include <string_view>\n\nnamespace mneme::cmd {\n\n"
     "extern const std::string_view ${CONSTANT} = R\"page(${text})page\";\n\n}  // namespace mneme::cmd\n")
