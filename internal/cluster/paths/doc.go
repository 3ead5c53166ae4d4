// Package paths keeps addresses with a path readable. People write aliases, and this package derives the rest:
//
//  1. It pins the next folder block on a path. The holders search for it as for any pin.
//  2. When a report shows a copy, it reads the block from a member, and goes on.
//  3. At the end, it pins the target and writes the resolution.
//  4. It removes the pins that no alias needs. While an alias exists, its pins go only after this peer has
//     checked the resolution against the folder blocks.
//
// The aliases of one user share these pins; see pinset.FamilyOf. Every writer does all of this, and writes
// the same. The one whose user has last changed a family acts at once. The others follow some seconds
// later, and usually find nothing to do.
//
// The package searches for nothing and needs to store no blocks, so it works on a member whose disk is full.
package paths
