// Package save writes files and directories from IPFS to a disk, for `pinfold get` and the commands
// like it. One saves a path, All saves pins under their names, and Files saves chosen files. Bag
// makes a BagIt bag of what One or All saves. A Lister lists a tree, with checksums.
//
// The package promises:
//
//   - The data can come from an attacker. Nothing is written outside the target, and no symbolic
//     link is followed.
//   - A file gets its name only when it is complete. An existing file counts as saved only if its
//     content is right (but see Options.OnlyLacking), and is replaced only on request.
//   - What exists is opened to nobody, unless it is replaced on request; see attributes.go.
//   - What cannot be saved is listed in the Result, and does not stop the rest. The same call
//     continues where an earlier one has stopped.
//   - What cannot fit on the disk is not begun; see room.go.
//   - A name that the disk refuses is replaced by another one, which is the same in each run.
//
// It prints nothing, and leaves flags and messages to package cli.
package save
