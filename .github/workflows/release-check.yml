# Runs "./scripts/test.sh all" every night and before a release, each part on its own runner.
name: Release check

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/debian
      - id: list
        name: List the parts
        shell: bash
        run: |
          parts=$(sudo in-debian ./scripts/test.sh all --list | jq --raw-input --null-input --compact-output '[inputs]')
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  run:
    needs: list
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
      - run: sudo in-debian ./scripts/test.sh all "--only=$PART"
        env:
          PART: ${{ matrix.part }}
      - name: Show the result
        if: ${{ !cancelled() && hashFiles('dist/release-check.md') != '' }}
        run: cat dist/release-check.md >>"$GITHUB_STEP_SUMMARY"
      - name: Keep the log
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: log-${{ matrix.part }}-${{ github.run_attempt }}
          path: dist/release-check/
          retention-days: 14
