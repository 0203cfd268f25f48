// Another file of the same program.

#include <kunci/adapters/hiredis/connection.hpp>
