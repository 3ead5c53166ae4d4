// Package guard decides what must not leave this computer, although it lies among the files that a user adds.
//
// A scan (package folder) and an upload (package cluster) gather the Facts of each entry. Rules.Judge turns these into
// a Finding, and Rules.Settle decides about the findings with what the user has said. The guard keeps back:
//
//   - a file with anybody's sheet or saved key; see key.go
//   - a file of a private item, by its place or by its content; see known.go
//   - a file that this user has withdrawn from any item
//   - another file system, such as a vault; see mounts.go
//
// Only the first run for a folder refuses. A later one stores the rest, so a backup never stops for a question.
package guard
