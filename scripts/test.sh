#!/bin/sh
# Runs every test that CI runs, on a bare Debian or Ubuntu with Node 26 and npm. "./scripts/test.sh quick" needs neither
# root nor Docker; --help lists the other parts. The last line is "N passed, N failed, N skipped".
set -eu
cd "$(dirname "$0")/.."
. scripts/bootstrap.sh
exec bun scripts/test.ts "$@"
