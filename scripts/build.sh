#!/bin/sh
# Builds the executable dist/wherry. --baseline targets CPUs without AVX2. --packages also writes a .deb, a .tar.xz and
# SHA256SUMS.
set -eu
cd "$(dirname "$0")/.."
. scripts/bootstrap.sh
exec bun scripts/build.ts "$@"
