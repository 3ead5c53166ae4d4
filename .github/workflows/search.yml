name: Search

on:
  schedule:
    - cron: "17 2 * * *" # every night
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          check-latest: true
      - name: Compile first, so that the search can use its time for tests
        run: go build ./...
      - run: ./test --search 30m
      - name: Collect the failing inputs, which are the files that git does not know
        if: failure()
        run: |
          mkdir -p build/search
          git ls-files -z --others --exclude-standard | xargs -0 -r cp --parents -t build/search
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures
          path: build/search
