# cmake -DCOMPILE=<compiler;flag;...> -DSOURCE=<file> -P check.cmake
#
# Compiles one source twice. As it stands it must compile, which shows that the misuse in it is all that is
# wrong; with REJECT defined it must not, and the compiler must say what the source's line
# "// EXPECT: <regular expression>" expects, so that another error is not taken for the right one.
#
# If the source has a line "// POINTS AT: <text>", the error must also point at that text in the source.

file(STRINGS "${SOURCE}" expected REGEX "^// EXPECT: " LIMIT_COUNT 1)
string(REGEX REPLACE "^// EXPECT: " "" expected "${expected}")
if(NOT expected)
    message(FATAL_ERROR "${SOURCE} has no line '// EXPECT: <regular expression>'")
endif()

set(ENV{LC_ALL} C)
execute_process(COMMAND ${COMPILE} -fsyntax-only "${SOURCE}" RESULT_VARIABLE failed ERROR_VARIABLE said)
if(failed)
    message(FATAL_ERROR "${SOURCE} must compile, and does not:\n${said}")
endif()

execute_process(COMMAND ${COMPILE} -DREJECT -fsyntax-only "${SOURCE}" RESULT_VARIABLE failed ERROR_VARIABLE said)
if(NOT failed)
    message(FATAL_ERROR "${SOURCE} must not compile with REJECT, and does")
endif()
# The name of the file is left out, since it may have the expected words in it.
string(REGEX MATCHALL "error: [^\n]*" errors "${said}")
if(NOT errors MATCHES "${expected}")
    message(FATAL_ERROR "${SOURCE} is refused, but not for '${expected}':\n${said}")
endif()

file(READ "${SOURCE}" source)
if(NOT source MATCHES "\n// POINTS AT: ([^\n]+)")
    return()
endif()
set(culprit "${CMAKE_MATCH_1}")
cmake_path(GET SOURCE FILENAME name)
if(NOT said MATCHES "${name}:([0-9]+):([0-9]+): error: [^\n]*(${expected})")
    message(FATAL_ERROR "${SOURCE} is refused, but the error is not in that file:\n${said}")
endif()
math(EXPR lines_before "${CMAKE_MATCH_1} - 1")
math(EXPR columns_before "${CMAKE_MATCH_2} - 1")
foreach(line RANGE 1 ${lines_before})
    string(FIND "${source}" "\n" line_end)
    math(EXPR next_line "${line_end} + 1")
    string(SUBSTRING "${source}" ${next_line} -1 source)
endforeach()
string(LENGTH "${culprit}" length)
string(SUBSTRING "${source}" ${columns_before} ${length} pointed_at)
if(NOT pointed_at STREQUAL culprit)
    message(FATAL_ERROR "${SOURCE} is refused, but the error points at '${pointed_at}', not at '${culprit}':\n${said}")
endif()
