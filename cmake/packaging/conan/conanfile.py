"""The Conan 2 recipe of kunci. It packs the checkout that it lies in."""

import os
import re

from conan import ConanFile
from conan.errors import ConanInvalidConfiguration
from conan.tools.build import check_min_cppstd
from conan.tools.cmake import CMake, CMakeDeps, CMakeToolchain, cmake_layout
from conan.tools.files import copy, load, rmdir

required_conan_version = ">=2.0"


class KunciConan(ConanFile):
    name = "kunci"
    description = "Distributed locks on Redis for C++23"
    license = "MIT"
    topics = ("redis", "distributed-lock", "redlock", "header-only")
    package_type = "header-library"
    settings = "os", "arch", "compiler", "build_type"
    options = {"with_hiredis": [True, False], "with_tls": [True, False]}
    default_options = {"with_hiredis": True, "with_tls": True}
    options_description = {
        "with_hiredis": "The connection over hiredis: kunci::hiredis",
        "with_tls": "TLS for the connection over hiredis, with OpenSSL",
    }
    no_copy_source = True

    @property
    def _checkout(self):
        return os.path.normpath(os.path.join(self.recipe_folder, "..", "..", ".."))

    @property
    def _with_tls(self):
        return bool(self.options.get_safe("with_tls"))

    def set_version(self):
        header = load(self, os.path.join(self._checkout, "include", "kunci", "version.hpp"))
        self.version = ".".join(re.findall(r"^#define KUNCI_VERSION_(?:MAJOR|MINOR|PATCH) (\d+)$", header, re.M))

    def export_sources(self):
        for name in ("CMakeLists.txt", "LICENSE"):
            copy(self, name, self._checkout, self.export_sources_folder)
        for folder in ("cmake", "include"):
            copy(self, "*", os.path.join(self._checkout, folder), os.path.join(self.export_sources_folder, folder))

    def configure(self):
        if not self.options.with_hiredis:
            self.options.rm_safe("with_tls")

    def layout(self):
        cmake_layout(self)

    def requirements(self):
        if self.options.with_hiredis:
            self.requires("hiredis/[>=0.14 <2]")
        if self._with_tls:
            self.requires("openssl/[>=1.1.1 <4]")

    def package_id(self):
        # The options stay, since they change the installed files.
        self.info.settings.clear()
        self.info.requires.clear()

    def validate(self):
        if str(self.settings.os) not in ("Linux", "Macos"):
            raise ConanInvalidConfiguration("kunci needs Linux or macOS")
        if self.settings.get_safe("compiler.cppstd"):
            check_min_cppstd(self, 23)

    def generate(self):
        tls = "ON" if self._with_tls else "OFF"
        toolchain = CMakeToolchain(self)
        toolchain.cache_variables.update(
            KUNCI_BUILD_COMMAND="OFF",
            KUNCI_BUILD_EXAMPLES="OFF",
            KUNCI_BUILD_TESTS="OFF",
            KUNCI_WITH_HIREDIS="ON" if self.options.with_hiredis else "OFF",
            KUNCI_WITH_TLS=tls,
            KUNCI_INSTALLED_WITH_TLS=tls)
        toolchain.generate()
        CMakeDeps(self).generate()

    def build(self):
        CMake(self).configure()

    def package(self):
        CMake(self).install()
        copy(self, "LICENSE", self.source_folder, os.path.join(self.package_folder, "licenses"))
        for folder in ("doc", "pkgconfig"):
            rmdir(self, os.path.join(self.package_folder, "share", folder))

    def package_info(self):
        # CMake uses kunci's own package files. Generated ones could not build kunci::compiled from source.
        self.cpp_info.set_property("cmake_find_mode", "none")

        core = self._add_component("core", "kunci::kunci", "kunci")
        core.builddirs = [os.path.join("share", "cmake", "kunci")]
        core.system_libs = ["pthread"]

        if self.options.with_hiredis:
            hiredis = self._add_component("hiredis", "kunci::hiredis", "kunci-hiredis")
            hiredis.requires = ["core", "hiredis::hiredis"]
            if self._with_tls:
                hiredis.requires.append("openssl::openssl")
                hiredis.defines = ["KUNCI_TLS=1"]

    def _add_component(self, name, cmake_target, pkg_config_name):
        component = self.cpp_info.components[name]
        component.set_property("cmake_target_name", cmake_target)
        component.set_property("pkg_config_name", pkg_config_name)
        component.bindirs = []
        component.libdirs = []
        return component
