#!/bin/sh
# Starts a node on this host and runs nginx behind a Service. --down stops the node and removes what the demo created.
set -eu
cd "$(dirname "$0")/.."
. scripts/bootstrap.sh
exec bun scripts/demo.ts "$@"
