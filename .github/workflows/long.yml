# Other projects' suites, fuzzers, crash points, Wine, emulated ARM and the files in deploy/.
name: Long tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part:
          - windows
          - compat
          - release
          - browser
          - partitions
          - cluster
          - shards
          - simulation
          - crash
          - http
          - formats
          - unit
          - client
          - fuzz
          - laws
          - laws-undo
          - laws-redo
    runs-on: ubuntu-24.04
    container:
      image: node:20-bookworm
      options: --init --privileged --shm-size 6g
    timeout-minutes: ${{ startsWith(matrix.part, 'laws') && 360 || 90 }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$PWD"
      - run: apt-get update && apt-get install --yes --no-install-recommends "lib$(py3versions -d)-testsuite"
      - run: make test-long PART=${{ matrix.part }}
