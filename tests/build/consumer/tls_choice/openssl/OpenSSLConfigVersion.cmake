# As Conan's, it refuses a request for another major version.
set(PACKAGE_VERSION 3.99.0)
if(PACKAGE_FIND_VERSION_MAJOR EQUAL 3)
    set(PACKAGE_VERSION_COMPATIBLE TRUE)
endif()
