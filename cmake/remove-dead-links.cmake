# Included at install time. The pages also link to sources and tests, which are not installed.

# kunci_remove_dead_links(<folder> <page>...): in these installed pages, a link to a file that is not there becomes its
# text. A relative folder is below the prefix.
function(kunci_remove_dead_links folder)
    if(NOT IS_ABSOLUTE "${folder}")
        get_filename_component(folder "${CMAKE_INSTALL_PREFIX}/${folder}" ABSOLUTE)
    endif()
    foreach(name IN LISTS ARGN)
        set(page "$ENV{DESTDIR}${folder}/${name}")
        # With CMAKE_INSTALL_MODE, a page can be a symbolic link into the sources.
        if(NOT name MATCHES "\\.md$" OR NOT EXISTS "${page}" OR IS_SYMLINK "${page}")
            continue()
        endif()
        get_filename_component(home "${page}" DIRECTORY)
        file(READ "${page}" text)
        set(original "${text}")
        # Only the targets go into a list, since a list cannot hold a semicolon or an unpaired bracket.
        string(REPLACE "](" "<link>" marked "${text}")
        string(REGEX MATCHALL "<link>[A-Za-z0-9_./-]+[#)]" targets "${marked}")
        foreach(target IN LISTS targets)
            string(REGEX REPLACE "^<link>|.$" "" target "${target}")
            if(NOT EXISTS "${home}/${target}")
                string(REPLACE "." "\\." pattern "${target}")
                string(REGEX REPLACE "\\[([^][]*)\\]\\(${pattern}(#[^)]*)?\\)" "\\1" text "${text}")
            endif()
        endforeach()
        if(NOT text STREQUAL original)
            file(WRITE "${page}" "${text}")
        endif()
    endforeach()
endfunction()
