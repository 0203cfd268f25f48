"""Builds and runs the program of tests/build/consumer with the package. It needs no server."""

import os

from conan import ConanFile
from conan.tools.build import can_run
from conan.tools.cmake import CMake, CMakeToolchain, cmake_layout


class KunciTestConan(ConanFile):
    settings = "os", "arch", "compiler", "build_type"
    generators = "CMakeDeps"

    def requirements(self):
        self.requires(self.tested_reference_str)

    def layout(self):
        # Under build/ of the checkout, where neither git nor the linters look.
        cmake_layout(self, build_folder="../../../../build/conan-test")

    def generate(self):
        options = self.dependencies["kunci"].options
        toolchain = CMakeToolchain(self)
        toolchain.user_presets_path = False
        toolchain.cache_variables["EXPECT_HIREDIS"] = bool(options.with_hiredis)
        toolchain.cache_variables["EXPECT_TLS"] = bool(options.get_safe("with_tls"))
        toolchain.generate()

    def build(self):
        cmake = CMake(self)
        cmake.configure()
        cmake.build()

    def test(self):
        if can_run(self):
            self.run(os.path.join(self.cpp.build.bindir, "consumer"), env="conanrun")
