include_guard(GLOBAL)

# kunci_compile_together(<target> [EXCEPT <source>...]): compiles its sources in units of about 25, because most of the
# time goes into what they have in common. The sources must be named relative to the current folder.
#
# CMake's UNITY_BUILD includes them by absolute paths, with which ccache misses in every other clone.
function(kunci_compile_together target)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "EXCEPT")
    get_target_property(sources ${target} SOURCES)
    list(REMOVE_ITEM sources ${arg_EXCEPT})
    set(units "")
    while(sources)
        list(LENGTH sources size)
        if(size GREATER 35)  # a small rest is not worth a unit
            set(size 25)
        endif()
        list(SUBLIST sources 0 ${size} batch)
        list(REMOVE_ITEM sources ${batch})
        list(TRANSFORM batch REPLACE "^.+$" "#include \"\\0\"  // NOLINT(bugprone-suspicious-include)")
        list(JOIN batch "\n" text)
        list(LENGTH units number)
        set(unit "${CMAKE_CURRENT_BINARY_DIR}/units/${target}_${number}.cpp")
        file(CONFIGURE OUTPUT "${unit}" CONTENT "@text@\n" @ONLY)
        list(APPEND units "${unit}")
    endwhile()
    set_property(TARGET ${target} PROPERTY SOURCES ${units} ${arg_EXCEPT})
    target_include_directories(${target} PRIVATE "${CMAKE_CURRENT_SOURCE_DIR}")
endfunction()
