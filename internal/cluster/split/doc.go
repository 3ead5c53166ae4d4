// Package split keeps pins that are too large for one member in parts.
//
// A part is an ordinary recursive pin, so the tracker, the reports and the audit work as they do
// for other pins. Package internal/dag/parts cuts the DAG, and package status counts the copies.
//
//   - handover.go: the parts go through a spool (spool.go) to their holders. A pin gets its
//     manifest only when all that this peer has read have arrived.
//   - predecessor.go: the version in whose parts the blocks stay.
//   - holes.go: data that no member has had completely, and holes that turn up.
//   - add.go: data that a user adds goes that way as it is read.
//   - coverage.go: which files are in the parts that lack copies.
//   - choose.go: which pins are split, and by whom.
//   - maintain.go: the parts follow their split pin when it is changed or restored.
//   - remove.go: the pin of a part goes when no version needs it.
//
// With an erasure code, the parts are shards on different members. The spool is a small folder on the adder's disk.
// A manifest covers the whole DAG, and lists a link that nobody can read as a hole. What held the data before stays
// until the parts keep all of it. A pin with holes has no copies, so code that does not know about remnants never
// calls it safe. A remnant is made before any garbage collection.
//
// The split pin itself has no holders. Only package status adds up the copies of its parts, so code
// that does not know about parts never calls it safe. The index parts and the manifest contain the
// folders, so every member that can get a part keeps a copy of them. Versions share the pins of their
// parts, so an orphaned part waits until the members agree.
// A whole copy from before the split is deleted only when the holders confirm every part.
package split
