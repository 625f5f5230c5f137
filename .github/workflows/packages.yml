# Builds the files of a release twice, and keeps them as the artifact "packages" if both builds have the same checksums.
name: Packages

on:
  workflow_call:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The version depends on the commit's tag.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
      - name: Build twice
        run: |
          homepage=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
          flags=(--packages --arch arm64 --homepage "$homepage")
          [ "$GITHUB_REF_TYPE" != tag ] || flags+=(--download-url "$homepage/releases/download/$GITHUB_REF_NAME")
          git clone --quiet . "$RUNNER_TEMP/again"
          sudo in-debian ./scripts/build.sh "${flags[@]}"
          (cd "$RUNNER_TEMP/again" && sudo in-debian ./scripts/build.sh "${flags[@]}")
          diff dist/SHA256SUMS "$RUNNER_TEMP/again/dist/SHA256SUMS"
      - name: Install the package with the script
        run: |
          sudo in-debian sh dist/install.sh --yes --from dist
          sudo in-debian wherry version --client
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: packages
          if-no-files-found: error
          path: |
            dist/*.deb
            dist/*.tar.xz
            dist/wherry-client_*
            dist/wherry.rb
            dist/install.sh
            dist/SHA256SUMS

  # The job above can build the arm64 executable, but cannot run it.
  install-arm64:
    needs: build
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: dist
      - name: Install the package with the script
        run: |
          sudo sh dist/install.sh --yes --from dist
          wherry version --client

  client:
    needs: build
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, macos-15-intel, ubuntu-24.04, ubuntu-24.04-arm, windows-2025]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: dist
      - if: runner.os != 'Windows'
        run: sh dist/install.sh --client --yes --from dist --bin-dir "$PWD/bin"
      - if: runner.os == 'Windows'
        shell: pwsh
        run: Expand-Archive dist/wherry-client_*.zip bin
      - if: runner.os == 'macOS'
        run: codesign --verify --strict --verbose bin/wherry
      - name: Run the client
        run: |
          bin/wherry version --client
          bin/wherry manual client | grep 'wherry login'
          printf 'services:\n  web:\n    image: nginx\n    volumes: [./site:/srv]\n' >compose.yaml
          bin/wherry compose --project-name shop config | grep 'image: nginx'
          bin/wherry up 2>error.txt || grep 'only on a server' error.txt
