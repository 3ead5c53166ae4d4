package gateway

import (
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// A folder keeps files that its owner does not see, such as .git/config and the desktop's trash. So each
// name that a link reads or lists below what was shared passes record.hides.

// hides reports whether the link keeps a path below it from its readers. The path can be the target of a symbolic link.
func (r record) hides(path string) bool {
	return !r.Hidden && slices.ContainsFunc(strings.Split(path, "/"), isHiddenFromLinks)
}

// hiddenOnNAS has the trash and the thumbnails that a NAS, or a disk of an older Windows, keeps among the files. They
// are no hidden names for a scan, whose backup would otherwise change.
var hiddenOnNAS = []string{"#recycle", "@Recycle", "@eaDir", "RECYCLER", "lost+found"}

func isHiddenFromLinks(name string) bool {
	isOfNAS := slices.ContainsFunc(hiddenOnNAS, func(hidden string) bool { return strings.EqualFold(name, hidden) })
	return isOfNAS || pinset.IsHiddenName(name) && name != ".well-known"
}

// opensCID lets the readers of a link that has no key ask for a visible entry by its CID.
func (a *album) opensCID(c cid.Cid) {
	if a.share.prefix() == cidPrefix {
		a.v.g.reached.Add(link{cid: pinset.V1(c)}, a.share.cid)
	}
}
