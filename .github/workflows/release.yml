# Publishes a tag if it passes the release check. See packaging/README.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# If the tag is moved, the run for its old commit stops.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # First, because a wrong tag should not fail only after hours of tests.
  notes:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: packaging/release_notes.sh "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" >notes.md
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: notes
          path: notes.md

  check:
    needs: notes
    uses: ./.github/workflows/release-check.yml

  packages:
    needs: notes
    uses: ./.github/workflows/packages.yml

  # The only job that can write. It runs none of the repository's code or dependencies.
  publish:
    needs: [check, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      id-token: write
      attestations: write
      artifact-metadata: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: dist
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: notes
      - name: Verify the files
        working-directory: dist
        run: |
          sha256sum --check SHA256SUMS
          ls "wherry_${GITHUB_REF_NAME#v}"_{amd64,arm64}.deb
      - id: attest
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-path: dist/*
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          BUNDLE: ${{ steps.attest.outputs.bundle-path }}
        run: |
          tagged=$(gh api "repos/$GH_REPO/commits/tags/$GITHUB_REF_NAME" --jq .sha)
          if [ "$tagged" != "$GITHUB_SHA" ]; then
            echo "error: $GITHUB_REF_NAME has moved to $tagged, but these files are from $GITHUB_SHA; use the run for the new commit" >&2
            exit 1
          fi
          cp "$BUNDLE" dist/provenance.sigstore.json
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Wherry ${GITHUB_REF_NAME#v}" --notes-file notes.md dist/*
