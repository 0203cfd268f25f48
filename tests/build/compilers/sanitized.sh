#!/usr/bin/env bash
# sanitized.sh PROGRAM ARGUMENT...: runs a program that has a sanitizer in it.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../../support/scripts/dev-tools.sh"
choose_sanitizer_launcher
exec "${launcher[@]}" "$@"
