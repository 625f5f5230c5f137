#!/bin/sh
# Runs this checkout's generated sequences against the product code of another commit, to see which bugs they find.
#   scripts/simulate_commit.sh 8bff029 --deploys --seeds 1..200 --brief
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
# Seeds replay only if the simulator can replace scrypt, which early commits import by name.
sed -i 's/^import { scrypt } from/import crypto from/; s/^    scrypt(/    crypto.scrypt(/' "$scratch/src/compose/environment.ts"
ln -s "$PWD/node_modules" "$scratch/node_modules"
"$PWD/node_modules/.bin/bun" "$scratch/scripts/simulate.ts" "$@"
