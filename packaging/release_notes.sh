#!/bin/sh
# Prints the description of a release: how to install it, and its section of CHANGELOG.md. Run it in the checkout.
set -eu
fail() { echo "error: $1" >&2; exit "${2:-1}"; }
[ $# = 2 ] || fail "usage: release_notes.sh TAG REPOSITORY_URL" 2
tag=$1 repository=$2

version=$(sed -n 's/^  "version": "\(.*\)",$/\1/p' package.json)
[ "$tag" = "v$version" ] || fail "the tag is $tag, but package.json has the version $version; correct one of them"
changes=$(awk -v version="$version" '/^## / { found = $2 == version && $3 ~ /^\([0-9]/; next } found' CHANGELOG.md)
[ -n "$changes" ] || fail "CHANGELOG.md has no section \"## $version (DATE)\"; add the date, and tag that commit"

cat <<END
A laptop needs only [the client]($repository/blob/$tag/docs/guides/client.md). On a server, install Wherry as root:

\`\`\`sh
curl -fsSL $repository/releases/download/$tag/install.sh | sh
\`\`\`
END
# On a release's page, a relative link does not lead to the repository's files.
printf '%s\n' "$changes" | sed -E "s|\]\(#|](CHANGELOG.md#|g; s|\]\(([^):]+)\)|]($repository/blob/$tag/\1)|g"
