# Read by ctest, which alone knows the single tests. Two crowds of threads at once leave no processor to anybody else.
set(crowds ${kunci_faults_tests_TESTS})
list(FILTER crowds INCLUDE REGEX "Crowds")
if(crowds)
    set_tests_properties(${crowds} PROPERTIES RESOURCE_LOCK crowd)
elseif(kunci_faults_tests_TESTS)  # empty until the suite is built
    message(FATAL_ERROR "kunci: no test of faults has 'Crowds' in its name")
endif()
