#pragma once

// Keeps the path under which `driver::Submitting` was released. New code rarely needs it: a `Redlock` wraps a
// connection in `Submitting` automatically if the connection cannot submit.
#include <kunci/engine/threads/submitting.hpp>  // IWYU pragma: export
