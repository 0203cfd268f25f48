# cmake -DOUTPUT=<file> -DINCLUDE=<folder> -DHEADERS=<header;...> -DHIREDIS=<version> -DTLS=<ON|OFF> -P write-build-info.cmake
#
# Writes down what libkunci.a was built from, for kunci-import-prebuilt.cmake. The headers have checksums, because all
# commits between two releases have the same version.

set(checksums "")
foreach(header IN LISTS HEADERS)
    file(SHA256 "${INCLUDE}/${header}" checksum)
    string(APPEND checksums "\n    ${header}=${checksum}")
endforeach()
file(WRITE "${OUTPUT}"
    "# What libkunci.a was built from.\n"
    "set(built_with_hiredis \"${HIREDIS}\")\n"
    "set(built_with_tls \"${TLS}\")\n"
    "set(built_with_headers${checksums})\n")
