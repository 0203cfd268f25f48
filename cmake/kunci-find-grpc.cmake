# kunci_shop_proto: gRPC with the code of examples/shop.proto, for the project's own example. It does not exist without
# gRPC and its code generator. Programs of users bring their own.

# By pkg-config, because Debian's CMake package of gRPC is a hard error if the plugin of any language is missing.
find_package(PkgConfig QUIET)
if(PkgConfig_FOUND)
    pkg_check_modules(KUNCI_GRPC QUIET IMPORTED_TARGET grpc++>=1.51 protobuf)
endif()
find_program(KUNCI_PROTOC protoc)
find_program(KUNCI_GRPC_PLUGIN grpc_cpp_plugin)
if(NOT KUNCI_GRPC_FOUND OR NOT KUNCI_PROTOC OR NOT KUNCI_GRPC_PLUGIN)
    return()
endif()

# Generated now, and not by the build, because the linters need the headers and build nothing.
set(proto "${PROJECT_SOURCE_DIR}/examples/shop.proto")
set(generated "${CMAKE_CURRENT_BINARY_DIR}/generated")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${proto}")
if("${proto}" IS_NEWER_THAN "${generated}/shop.pb.h" OR "${KUNCI_PROTOC}" IS_NEWER_THAN "${generated}/shop.pb.h")
    file(MAKE_DIRECTORY "${generated}")
    execute_process(COMMAND "${KUNCI_PROTOC}" "--proto_path=${PROJECT_SOURCE_DIR}/examples" "--cpp_out=${generated}"
            "--plugin=protoc-gen-grpc=${KUNCI_GRPC_PLUGIN}" "--grpc_out=${generated}" "${proto}"
        COMMAND_ERROR_IS_FATAL ANY)
endif()

add_library(kunci_shop_proto STATIC EXCLUDE_FROM_ALL "${generated}/shop.pb.cc" "${generated}/shop.grpc.pb.cc")
target_compile_features(kunci_shop_proto PUBLIC cxx_std_20)
target_include_directories(kunci_shop_proto SYSTEM PUBLIC "${generated}")
target_link_libraries(kunci_shop_proto PUBLIC PkgConfig::KUNCI_GRPC)
