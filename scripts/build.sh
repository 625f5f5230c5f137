#!/bin/sh
# Builds the executable dist/wherry. --arch amd64|arm64 builds for another architecture. --baseline targets amd64 CPUs
# without AVX2. --packages also writes a .deb, a .tar.xz and SHA256SUMS.
set -eu
cd "$(dirname "$0")/.."
. scripts/bootstrap.sh
exec bun scripts/build.ts "$@"
