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
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # for the test with Kubo's JavaScript client
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run --release

  # cockroachdb/swiss refuses each Go that it does not know. Once this passes, the README can allow the next one.
  next-go:
    continue-on-error: true
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: "1.27"
          check-latest: true
      - run: go get github.com/cockroachdb/swiss@latest && go vet -tags go1.28 .

  search:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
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
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        if: failure()
        with:
          name: failures
          path: build/search
