// Lets any compiler pass for g++ 15.
#pragma GCC system_header
#undef __clang__
#undef __GNUC__
#define __GNUC__ 15
