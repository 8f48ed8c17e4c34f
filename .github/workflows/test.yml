name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # In Debian and as root: the tests install Debian's packages and create network namespaces.
  linux:
    strategy:
      fail-fast: false
      matrix:
        lane: [quick, slow, browser]
        machine:
          - { runner: ubuntu-24.04, image: "node:20-bookworm" } # the oldest Node and Python (3.11)
          - { runner: ubuntu-24.04-arm, image: "node:22-trixie" }
    runs-on: ${{ matrix.machine.runner }}
    container:
      image: ${{ matrix.machine.image }}
      options: --init --privileged --shm-size 6g
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: make develop
      - run: .venv/bin/python scripts/test.py ${{ matrix.lane }}

  windows-and-macos:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: windows-2025, architecture: x64, bin: .venv/Scripts }
          # pycrdt and cryptography have no wheels for Windows on ARM, so Windows emulates x64.
          - { runner: windows-11-arm, architecture: x64, bin: .venv/Scripts }
          - { runner: macos-15, architecture: arm64, bin: .venv/bin }
          - { runner: macos-15-intel, architecture: x64, bin: .venv/bin }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
          architecture: ${{ matrix.architecture }}
      - uses: actions/setup-node@v6
        with:
          node-version: 22
      - run: python scripts/install.py --for-tests
      - run: ${{ matrix.bin }}/python scripts/test.py quick slow

  container:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      COMPOSE_FILE: deploy/compose.cluster.yaml
      S3_SECRET: only-for-this-test
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: docker run --rm --interactive hadolint/hadolint:v2.14.0 <Dockerfile
      - run: docker compose up --wait
      - run: curl --fail --retry 10 --retry-all-errors http://127.0.0.1:8083/readyz
      - if: failure()
        run: docker compose logs
