#!/bin/sh
# Runs this checkout's generated sequences against the product code of another commit, to see which bugs they find.
#   scripts/simulate_commit.sh HEAD~5 --deploys --seeds 1..200 --brief
# The simulator imports the product's modules, so the commit must have the same files and exported names.
set -eu
[ $# -ge 2 ] || { echo "Usage: $0 COMMIT [--volumes | --deploys | --tenants] (--seed N | --seeds A..B) [--shrink] [--brief] [--trace]" >&2; exit 2; }
cd "$(dirname "$0")/.."
commit=$1
shift
case " $* " in *" --volumes "* | *" --deploys "* | *" --tenants "*) ;; *) set -- --volumes "$@" ;; esac
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
git archive "$commit" src package.json tsconfig.json | tar -x -C "$scratch"
# The simulated pool implements an interface of the product, so that commit's version of it is kept.
tar -c --exclude=src/sim/devices/pool.ts src/sim src/registry scripts/simulate.ts scripts/simulate_sequences.ts | tar -x -C "$scratch"
ln -s "$PWD/node_modules" "$scratch/node_modules"
"$PWD/node_modules/.bin/bun" "$scratch/scripts/simulate.ts" "$@"
