// The one source of the target kunci::compiled.
#include <kunci/src.hpp>
