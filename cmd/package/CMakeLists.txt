# The Debian package of the program BINARY; script/package runs this. It is a project of its own, so packing needs no
# other target, and `cmake --install` of the main project writes nothing to /etc.
cmake_minimum_required(VERSION 4.4)
project(mneme LANGUAGES NONE)
set(root ${PROJECT_SOURCE_DIR}/../..)
set(made ${PROJECT_BINARY_DIR}/usr)
set(doc ${made}/share/doc/mneme)

macro(run)
  execute_process(COMMAND ${ARGN} OUTPUT_VARIABLE output COMMAND_ERROR_IS_FATAL ANY)
endmacro()

run(${BINARY} --version)
string(REGEX MATCH "[0-9]+\\.[0-9]+\\.[0-9]+" CPACK_PACKAGE_VERSION "${output}")
# The project has no address. A distributor gives its own in Debian's usual variables.
set(CPACK_PACKAGE_CONTACT "The Mneme authors")
if(DEFINED ENV{DEBFULLNAME} AND DEFINED ENV{DEBEMAIL})
  set(CPACK_PACKAGE_CONTACT "$ENV{DEBFULLNAME} <$ENV{DEBEMAIL}>")
endif()

file(MAKE_DIRECTORY ${made}/bin ${doc})
run(strip --remove-section=.comment -o ${made}/bin/mneme ${BINARY})
# The runtime of the compiler is newer than Debian's, so the package has its own.
file(MAKE_DIRECTORY ${made}/lib/mneme)
run(ldd ${BINARY})
string(REGEX MATCHALL "/[^ ]*/lib(stdc[+][+]|gcc_s)[.]so[.][0-9]+" runtime "${output}")
foreach(library ${runtime})
  cmake_path(GET library FILENAME name)
  run(strip --strip-unneeded -o ${made}/lib/mneme/${name} ${library})
endforeach()
run(patchelf --force-rpath --set-rpath $ORIGIN/../lib/mneme ${made}/bin/mneme)
run(python3 -B ${root}/script/manuals.py ${BINARY} ${CPACK_PACKAGE_VERSION} ${made}/share)
file(COPY_FILE ${root}/CHANGELOG.md ${doc}/NEWS)
string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)
file(WRITE ${doc}/changelog "mneme (${CPACK_PACKAGE_VERSION}) unstable; urgency=medium\n\n"
                            "  * NEWS.gz lists the changes.\n\n -- ${CPACK_PACKAGE_CONTACT}  ${date}\n")
run(gzip -9n ${doc}/NEWS ${doc}/changelog)
file(COPY_FILE ${root}/LICENSE ${doc}/copyright)
run(python3 -B ${root}/script/notices.py ${BINARY})
file(APPEND ${doc}/copyright "${output}")
file(APPEND ${doc}/copyright "\n\n=== lib/mneme has libstdc++ and libgcc_s of GCC, under the GNU GPL, version 3 "
                             "(/usr/share/common-licenses/GPL-3),\nwith the GCC Runtime Library Exception 3.1.\n")

install(PROGRAMS ${made}/bin/mneme DESTINATION usr/bin)
install(DIRECTORY ${made}/lib DESTINATION usr)
install(DIRECTORY ${made}/share DESTINATION usr)
install(FILES mneme.toml DESTINATION etc/mneme)
install(FILES backup.env frequent-backup.env DESTINATION etc/mneme PERMISSIONS OWNER_READ OWNER_WRITE)
install(FILES mneme.service mneme-backup.service mneme-backup.timer mneme-frequent-backup.service
        DESTINATION usr/lib/systemd/system)
# The manual has the layout of the repository, so its links and its paths of scenarios hold.
install(FILES ${root}/README.md ${root}/CHANGELOG.md ${root}/ARCHITECTURE.md ${root}/CONTRIBUTING.md ${root}/LICENSE
        DESTINATION usr/share/doc/mneme)
install(DIRECTORY ${root}/docs DESTINATION usr/share/doc/mneme)
install(DIRECTORY ${root}/sim/guest/scenarios DESTINATION usr/share/doc/mneme/sim/guest)
install(DIRECTORY ${root}/sim/store/scenarios DESTINATION usr/share/doc/mneme/sim/store)
install(FILES ${root}/sim/store/scripts/README.md DESTINATION usr/share/doc/mneme/sim/store/scripts)
install(PROGRAMS ${root}/script/image DESTINATION usr/share/mneme/script)
install(FILES ${root}/script/image.py DESTINATION usr/share/mneme/script)
# Prometheus and Grafana read these, and a system may leave out /usr/share/doc.
install(DIRECTORY ${root}/docs/monitoring DESTINATION usr/share/mneme)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGING_INSTALL_PREFIX /)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "replicated, sharded key-value store for Redis clients")
set(CPACK_PACKAGE_DESCRIPTION [[
Mneme acknowledges a write when a majority of its nodes has it on disk. The
program mneme is the node, the tools for operators, and the deterministic
simulator that tests the store.]])
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "passwd, libcurl4")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "redis-tools, python3")
file(GLOB CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA debian/*)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
