#!/usr/bin/env bash
# sanitized.sh PROGRAM ARGUMENT...: runs a program that has a sanitizer in it.
# A sanitizer's shadow memory has no room where the kernel spreads addresses more than it expects.
set -euo pipefail
launcher=(setarch "$(uname -m)" --addr-no-randomize)
"${launcher[@]}" true 2>/dev/null || launcher=() # a container may forbid it
exec "${launcher[@]}" "$@"
