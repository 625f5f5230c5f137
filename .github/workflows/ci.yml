# Runs the parts of ./scripts/test.sh, each on its own runner. A skip that is not listed fails its part.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        part: [check, unit, sim, e2e]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
      - run: sudo in-debian ./scripts/test.sh --strict ${{ matrix.part }}

  packages:
    uses: ./.github/workflows/packages.yml

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          environment-name: lint
          create-args: actionlint=1.7.12 shellcheck=0.11.0
      - run: micromamba run --name lint actionlint
      - run: micromamba run --name lint shellcheck packaging/*.sh packaging/debian/* .github/actions/debian/in-debian
