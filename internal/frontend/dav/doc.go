// Package dav serves the items of a cluster over WebDAV, so that file managers and rclone can
// open them in place. It only reads, and stores none of the data.
//
// The top level has the newest version of each item, and the folder .versions has the older
// ones (items.go). Below an item are its own files and folders (tree.go).
//
// The package guarantees:
//
//   - A token that is bound to an owner sees only the pins of that owner.
//   - Data that no member can send gives an error, never a short file or a short list.
//   - Browsers do not display or run what it sends.
package dav
