#pragma once

// The path under which `driver::Submitting` was released. Redlock uses it by itself where a connection needs it.
#include <kunci/engine/driver/submitting.hpp>  // IWYU pragma: export
