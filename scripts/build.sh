#!/bin/sh
# Builds the executable dist/wherry. --arch amd64|arm64 builds for another architecture. --packages also writes a .deb,
# a .tar.xz, the clients, install.sh and SHA256SUMS. scripts/build.ts describes the other flags.
set -eu
cd "$(dirname "$0")/.."
. scripts/bootstrap.sh
exec bun scripts/build.ts "$@"
