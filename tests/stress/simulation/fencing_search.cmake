# The exhaustive search for fencing tokens that do not rise; and for those of schemes that look right, which it must find.
kunci_add_test_program(kunci_fencing_search stress/simulation/fencing_search.cpp)
kunci_optimise(kunci_fencing_search)

function(add_fencing_search name)
    kunci_add_test(fencing_search.${name} LABEL fencing_search COMMAND kunci_fencing_search ${ARGN})
endfunction()

# Under a sanitizer every line runs, and the ten million states of two clients with two tries each would take minutes.
if(KUNCI_SANITIZE)
    add_fencing_search(three_clients --tries 111)
else()
    add_fencing_search(two_clients_twice --tries 22)
    add_fencing_search(three_clients --tries 111)
    foreach(scheme largest written-back raised-anywhere released-with)
        add_fencing_search(finds_${scheme} --wrong ${scheme})
    endforeach()
endif()
