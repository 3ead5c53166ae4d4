name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  # The image is not published. This makes sure that users can build it from the tag.
  container:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      PINFOLD_NAME: test
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: docker compose build
      - name: Start a peer without a network, and wait until it is healthy
        run: |
          docker run --detach --name peer --network none pinfold
          timeout 120 sh -c 'until docker ps --filter name=peer --filter health=healthy --quiet | grep .; do sleep 2; done'

  publish:
    needs: [test, container]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # GoReleaser reads the tags
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - uses: anchore/sbom-action/download-syft@v0
        with:
          syft-version: v1.44.0
      - uses: goreleaser/goreleaser-action@v6
        with:
          version: v2.11.2
          args: release --clean --timeout 55m
        env:
          GITHUB_TOKEN: ${{ secrets.GITHUB_TOKEN }}
