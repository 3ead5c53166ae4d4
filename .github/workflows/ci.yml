name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # before a release

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # As root on Debian, .ci/run installs the programs that some tests need. These tests also
    # create network namespaces and mount small disks. Many tests keep their files in /dev/shm.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size=6g
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      # for the test with Kubo's JavaScript client
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  first-tier:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - uses: actions/setup-go@40f1582b2485089dde7abd97c1529aa768e1baff # v5.6.0
        with:
          go-version: "1.27"
          check-latest: true
      - if: runner.os != 'Windows'
        run: go test ./... && go test -tags secondtier ./testnet/commands -run 'TestScripts/(add|log|rescue|secret)$'
      - name: Build, and run the tests that pass under Wine
        if: runner.os == 'Windows'
        shell: bash
        run: go build . && go test $(cat packaging/platforms/windows-tests.txt)
