# Prepares the compiler and the libraries of each system. To be sourced by tests/build/systems/run, which sets `folder`.
# shellcheck shell=bash disable=SC2154

downloads=$folder/downloads
arm_root=$downloads/arm-libraries

# use_zig PREFIX TARGET: makes the tools in PREFIX/bin. zig is clang with libc++, and has the C libraries of all targets.
use_zig() {
    local zig=$downloads/zig/bin/zig tool
    get_files "$downloads/zig" bin/zig conda-forge:zig=0.15 || die 'cannot get zig'
    # Unless told otherwise, zig adds debug information and a sanitizer. The sanitizer would enlarge the stack frames.
    # It also brings back the function std::unexpected of C++14, which makes the class of C++23 ambiguous.
    for tool in cc c++; do
        write_launcher "$1/bin/$tool" "$zig" "$tool" -target "$2" -g0 -fno-sanitize=undefined \
            -U_LIBCPP_ENABLE_CXX17_REMOVED_UNEXPECTED_FUNCTIONS
    done
    for tool in ar ranlib; do write_launcher "$1/bin/$tool" "$zig" "$tool"; done
    linker_lacks_wrap=ON
}

# use_debians_libraries PREFIX: the same with clang 22, and with Debian's glibc and libstdc++ 16 for Arm, as on an Arm
# server. Debian's cross g++ 16 itself would need a newer glibc on this machine.
use_debians_libraries() {
    local clang=(clang-22 --target=aarch64-linux-gnu "--sysroot=$arm_root" --start-no-unused-arguments -fuse-ld=lld
        --end-no-unused-arguments "--gcc-install-dir=$arm_root/usr/lib/gcc-cross/aarch64-linux-gnu/16") each
    if [ ! -f "$arm_root/source" ]; then
        rm -rf "$arm_root"
        download_from_debian libstdc++-16-dev-arm64-cross forky "$arm_root/apt" || die 'cannot get libstdc++ 16 for Arm'
        for each in "$arm_root"/apt/archives/*.deb; do dpkg-deb --extract "$each" "$arm_root"; done
        rm -rf "$arm_root/apt"
        echo forky:libstdc++-16-dev-arm64-cross >"$arm_root/source"
    fi
    write_launcher "$1/bin/cc" "${clang[@]}"
    write_launcher "$1/bin/c++" "${clang[@]}" --driver-mode=g++
    for each in ar ranlib; do write_launcher "$1/bin/$each" "llvm-$each-22"; done
    linker_lacks_wrap=OFF
}

# write_toolchain PREFIX SYSTEM PROCESSOR LINKER-FLAGS: makes PREFIX/toolchain.cmake.
write_toolchain() {
    cat >"$1/toolchain.cmake" <<CMAKE
set(CMAKE_SYSTEM_NAME $2)
set(CMAKE_SYSTEM_PROCESSOR $3)
set(CMAKE_C_COMPILER "$1/bin/cc")
set(CMAKE_CXX_COMPILER "$1/bin/c++")
set(CMAKE_AR "$1/bin/ar" CACHE FILEPATH "")
set(CMAKE_RANLIB "$1/bin/ranlib" CACHE FILEPATH "")
set(CMAKE_INSTALL_NAME_TOOL false CACHE FILEPATH "")
set(CMAKE_LINK_DEPENDS_USE_LINKER OFF) # zig refuses --dependency-file
set(KUNCI_LINKER_LACKS_WRAP $linker_lacks_wrap)
set(CMAKE_EXE_LINKER_FLAGS_INIT "$4")
set(CMAKE_CROSSCOMPILING_EMULATOR ${emulator[*]})
set(CMAKE_FIND_ROOT_PATH "$1")
foreach(kind INCLUDE LIBRARY PACKAGE)
    set(CMAKE_FIND_ROOT_PATH_MODE_\${kind} ONLY)
endforeach()
set(ENV{PKG_CONFIG_LIBDIR} "$1/usr/lib/pkgconfig")
CMAKE
}

# quietly LOG COMMAND...: shows the command's output only if it fails.
quietly() { "${@:2}" >"$1" 2>&1 || die "${*:2} has failed: $(tail -n 40 "$1")"; }

# add_library PREFIX PACKAGE FILE CMAKE-OPTION...: builds a static library, unless PREFIX/usr/lib has FILE.
add_library() {
    local build=$1/$2
    [ ! -f "$1/usr/lib/$3" ] || return 0
    say "building $2"
    get_sources "$downloads/$2" "$2" trixie sid || die "cannot get the sources of $2"
    quietly "$build.log" cmake --fresh -S "$downloads/$2" -B "$build" -G Ninja --toolchain "$1/toolchain.cmake" \
        --install-prefix "$1/usr" -DCMAKE_INSTALL_LIBDIR=lib -DBUILD_SHARED_LIBS=OFF "${@:4}"
    quietly "$build.log" cmake --build "$build" --target install
}

add_hiredis() { # it asks for a CMake so old that ours would refuse it
    add_library "$1" hiredis libhiredis.a -DDISABLE_TESTS=ON -DCMAKE_BUILD_TYPE=Release -DCMAKE_POLICY_VERSION_MINIMUM=3.10
}
add_googletest() { add_library "$1" googletest libgtest_main.a -DBUILD_GMOCK=OFF -DCMAKE_CXX_STANDARD=23; }

# add_openssl PREFIX: builds it for Linux on x86-64.
add_openssl() {
    local build=$1/openssl
    [ ! -f "$1/usr/lib/libssl.a" ] || return 0
    say 'building OpenSSL'
    has_command make || install_packages make
    perl -MFindBin -e '' 2>/dev/null || install_packages perl
    get_sources "$downloads/openssl" openssl bookworm trixie || die 'cannot get the sources of OpenSSL'
    mkdir -p "$build"
    quietly "$build.log" env --chdir "$build" CC="$1/bin/cc" AR="$1/bin/ar" RANLIB="$1/bin/ranlib" CFLAGS=-O1 \
        "$downloads/openssl/Configure" linux-x86_64 --prefix="$1/usr" --libdir=lib \
        no-{shared,module,tests,engine,legacy,cmp,cms,ts}
    quietly "$build.log" make -C "$build" -j "$(nproc)" install_dev
}

# add_openssl_for_macos PREFIX
add_openssl_for_macos() {
    CONDA_SUBDIR=osx-arm64 CONDA_OVERRIDE_OSX=13 get_files "$downloads/openssl-macos" lib/libssl.dylib conda-forge:openssl ||
        die 'cannot get OpenSSL for macOS'
    cp -a "$downloads"/openssl-macos/{include,lib} "$1/usr"
}

# add_headers PREFIX FILE SUITE:PACKAGE: a header-only library. The system's copy stands among the headers of its glibc.
add_headers() {
    get_files "$downloads/${3#*:}" "include/$2" "$3" || die "cannot get ${3#*:}"
    cp -a "$downloads/${3#*:}/usr" "$1"
}

add_asio() { add_headers "$1" asio.hpp trixie:libasio-dev; }

add_test_libraries() { # PREFIX
    add_hiredis "$1"
    add_googletest "$1"
    add_asio "$1"
    add_headers "$1" catch2/catch.hpp bookworm:catch2
    add_headers "$1" nlohmann/json.hpp trixie:nlohmann-json3-dev
}

# ---- prepare_SYSTEM PREFIX ----

# zig would give each thread 8 MB of stack. With this flag, threads get musl's 128 KB, as on Alpine.
musl_stack=-Wl,-z,stack-size=131072

# use_qemu OPTION...: sets `emulator`. Debian 12's is too old: in a forked child, it can hang on a mutex of its own.
use_qemu() {
    get_files "$downloads/qemu" usr/bin/qemu-aarch64 trixie:qemu-user sid:qemu-user || die 'cannot get qemu'
    emulator=("$downloads/qemu/usr/bin/qemu-aarch64" "$@")
}

prepare_musl() {
    use_zig "$1" x86_64-linux-musl
    write_toolchain "$1" Linux x86_64 "-static $musl_stack"
    add_test_libraries "$1"
    add_openssl "$1"
}

prepare_arm() {
    use_qemu -L "$arm_root/usr/aarch64-linux-gnu"
    use_debians_libraries "$1"
    write_toolchain "$1" Linux aarch64 ''
    add_test_libraries "$1"
}

prepare_arm_musl() {
    use_qemu
    use_zig "$1" aarch64-linux-musl
    write_toolchain "$1" Linux aarch64 "-static $musl_stack"
    add_test_libraries "$1"
}

prepare_macos() {
    use_zig "$1" aarch64-macos.13.3
    write_toolchain "$1" Darwin arm64 ''
    add_hiredis "$1"
    add_asio "$1"
    add_openssl_for_macos "$1"
}
