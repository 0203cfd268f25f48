# kunci_shop_proto: gRPC with the code of examples/event_loops/shop.proto, for the project's own example.
# Programs of users bring their own.
# Debian and Ubuntu: libgrpc++-dev libprotobuf-dev protobuf-compiler protobuf-compiler-grpc.

find_program(KUNCI_PROTOC protoc REQUIRED)
find_program(KUNCI_GRPC_PLUGIN grpc_cpp_plugin REQUIRED)
find_package(gRPC 1.51 CONFIG REQUIRED)  # pkg-config would need half a minute for its dependencies

# Generated now, and not by the build, because the linters need the headers and build nothing.
set(proto "${PROJECT_SOURCE_DIR}/examples/event_loops/shop.proto")
set(generated "${CMAKE_CURRENT_BINARY_DIR}/generated")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${proto}")
if("${proto}" IS_NEWER_THAN "${generated}/shop.pb.h" OR "${KUNCI_PROTOC}" IS_NEWER_THAN "${generated}/shop.pb.h")
    file(MAKE_DIRECTORY "${generated}")
    execute_process(COMMAND "${KUNCI_PROTOC}" "--proto_path=${PROJECT_SOURCE_DIR}/examples/event_loops" "--cpp_out=${generated}"
            "--plugin=protoc-gen-grpc=${KUNCI_GRPC_PLUGIN}" "--grpc_out=${generated}" "${proto}"
        COMMAND_ERROR_IS_FATAL ANY)
endif()

add_library(kunci_shop_proto STATIC EXCLUDE_FROM_ALL "${generated}/shop.pb.cc" "${generated}/shop.grpc.pb.cc")
target_compile_features(kunci_shop_proto PUBLIC cxx_std_23)
target_compile_options(kunci_shop_proto PUBLIC -Wno-cpp)  # Debian 12's Abseil includes <ciso646>
target_include_directories(kunci_shop_proto SYSTEM PUBLIC "${generated}")
target_link_libraries(kunci_shop_proto PUBLIC gRPC::grpc++)
