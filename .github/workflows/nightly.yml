name: Nightly

on:
  schedule:
    - cron: "17 2 * * *" # every night
  workflow_dispatch:

permissions:
  contents: read

jobs:
  before-a-release:
    runs-on: ubuntu-latest
    timeout-minutes: 330
    # The same container as in ci.yml.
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
      - run: .ci/run --release

  search:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - uses: actions/setup-go@40f1582b2485089dde7abd97c1529aa768e1baff # v5.6.0
        with:
          go-version: "1.27"
          check-latest: true
      - name: Compile first, so that the search can use its time for tests
        run: go build ./...
      - run: ./test --search 30m
      - name: Collect the failing inputs, which are the files that git does not know
        if: failure()
        run: |
          mkdir -p build/search
          git ls-files -z --others --exclude-standard | xargs -0 -r cp --parents -t build/search
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with:
          name: failures
          path: build/search
