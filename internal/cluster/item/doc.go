// Package item has the rules that every way to a new version must obey. docs/architecture.md shows these ways.
//
//   - self.go says who this peer's user is, with her earlier keys and computers.
//   - open.go opens an item, and access.go its trees.
//   - next.go says what each way means, and gives the next pin. replacement.go and restored.go have those that keep a number.
//   - draft.go is one version that is being made.
//   - withdrawals.go and ends.go read and write the withdrawals. filter.go and follower.go say who obeys which.
//   - backup.go says to whom the versions of a source belong.
//   - own.go says about which files her disk decides, and sent.go remembers what she has sent.
//
// The package guarantees:
//
//   - An item's withdrawals outlive the key that has made them.
//   - The end of a withdrawal beats every older copy of it.
//   - A number is not used again while its version can be restored.
//   - A version counts as including only what its maker has seen.
//
// It imports no data, and writes no pin. TestOnlyItemKnowsTheRulesOfVersions in internal/repotest keeps
// other packages from numbering a version, reading withdrawals, or opening a private tree.
package item
