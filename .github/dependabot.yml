version: 2
updates:
  # The other go.mod files fix the versions of the programs with which the tests compare pinfold.
  - package-ecosystem: gomod
    directory: /
    schedule:
      interval: monthly
    groups:
      # These decide what peers store, which is frozen: see docs/protocol.md, section 10.
      storage:
        patterns: ["github.com/ipfs/go-ds-*", "*/badger*", "*/pebble*", "*/bbolt", "*/cbor*", "*/reedsolomon"]
      # These only work in matching versions.
      ipfs:
        patterns: ["github.com/ipfs/*", "github.com/ipld/*", "github.com/libp2p/*", "github.com/multiformats/*"]
      others:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]

  - package-ecosystem: docker
    directory: /
    schedule:
      interval: monthly
