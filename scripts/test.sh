#!/bin/sh
# Runs the quick tests and three end-to-end journeys, on a bare Debian or Ubuntu with Node 26 and npm. Only the journeys
# need root and Docker; --help lists the other parts. The last line is "N passed, N failed, N skipped".
set -eu
cd "$(dirname "$0")/.."
. scripts/bootstrap.sh
exec bun scripts/test.ts "$@"
