package item

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Her disk decides only about her own files. So a version from her disk must know which files of a side are hers.

// Own says which files of one side of an item have come from this user's disk.
type Own struct {
	IsAll bool // whether the side has no others

	// Last is her last version from a disk that the side knows. It is zero if none is pinned.
	Last pinset.Pin

	// The files of Base are hers, except those at the paths in Carried. Base can be zero.
	Base    pinset.Pin
	Carried []string

	// IsUnsure says that the side can have further files of hers, which pinfold cannot tell from those of others.
	IsUnsure bool

	sent  map[FileSum]uint64
	since uint64 // the Number from which on an entry of sent counts
}

// WasSent reports whether this computer remembers a file as hers.
func (o Own) WasSent(file pinset.Link) bool {
	name := ""
	if file.Size == 0 {
		name = path.Base(file.Name)
	}
	last, isKnown := o.sent[sumOf(file.CID, name)]
	return isKnown && last >= o.since
}

// history has all that is known about where an item's files have come from.
type history struct {
	pinset.Item
	self     Self
	folder   Folder    // from which she adds now; can be empty
	others   []peer.ID // the other members
	memory   func() sent
	listedBy func(pinset.Pin) []string // see Store.carriedBy
}

func (it Item) history(folder Folder) history {
	h := history{Item: it.Item, self: it.self, folder: folder, listedBy: it.store.carriedBy}
	h.memory = func() sent {
		it.store.remembering.Lock()
		defer it.store.remembering.Unlock()
		return it.store.loadSent(it.Key.ID)
	}
	for _, m := range it.store.cfg.State.Authority().Members() {
		if !it.self.Is(m.Peer) {
			h.others = append(h.others, m.Peer)
		}
	}
	return h
}

// OwnIn returns which files of a side are hers. folder is that from which she adds, or empty.
func (it Item) OwnIn(side pinset.Pin, folder Folder) Own { return it.history(folder).ownIn(side) }

// LastFromDisk returns her last version from a disk, or zero.
func (it Item) LastFromDisk() pinset.Pin {
	h := it.history(nil)
	for _, v := range slices.Backward(it.Versions) {
		if h.isFromHerDisk(v) {
			return v
		}
	}
	return pinset.Pin{}
}

func (h history) ownIn(side pinset.Pin) (own Own) {
	var hers []pinset.Pin // the latest first
	for _, v := range slices.Backward(h.Versions) {
		if Knows(side, v) && h.isFromHerDisk(v) {
			hers = append(hers, v)
		}
	}
	if len(hers) > 0 {
		own.Last = hers[0]
	}

	// Usually the side is her own last version, and nothing needs to be read.
	if _, carried := side.FromDisk(); carried == "" && h.isFromHerDisk(side) {
		own.IsAll = true
		return own
	}

	memory := h.memory()
	remembered, hasMemory := memory.lastKnownTo(side)
	for _, v := range hers {
		if hasMemory && remembered.covers(v) {
			if remembered.isExactly(v) {
				own.Base = v // with it, her files are also known under another date
			}
			break
		}

		// She has made this one on another computer, or after the backup from which this directory has come.
		_, carried := v.FromDisk()
		own.Carried = h.listedBy(v)
		if carried == "" || own.Carried != nil {
			own.Base = v
			own.IsUnsure = own.IsUnsure || h.hasLostOwnAfter(v, side)
			return own
		}
		own.IsUnsure = true
	}

	switch {
	case hasMemory:
		own.sent, own.since = memory.Files, remembered.Number
	case h.isUnedited():
		own.IsAll = true
	default:
		own.IsUnsure = true
	}
	return own
}

// covers reports whether one of her versions is no later than the remembered one. A withdrawal can have merged
// that with a later version, and so have raised its number.
func (r sentVersion) covers(v pinset.Pin) bool {
	_, carried := v.FromDisk()
	return v.Number <= r.Number || carried != "" && carried == r.Carried
}

// isExactly reports whether a version has just what was sent for the remembered one.
func (r sentVersion) isExactly(v pinset.Pin) bool { return v.Number == r.Number && r.Carried == "" }

// hasLostOwnAfter reports whether a version is gone between a base and the last one of hers that a side includes.
func (h history) hasLostOwnAfter(base, side pinset.Pin) bool {
	last := base.Number
	for _, id := range h.self.Peers() {
		last = max(last, side.LastNumberOf(id))
	}

	between := map[uint64]bool{}
	for _, v := range h.Versions {
		if v.Number > base.Number && v.Number <= last {
			between[v.Number] = true
		}
	}
	return uint64(len(between)) < last-base.Number
}

// isFromHerDisk reports whether she has made a version from a folder. What her source has saved counts too, or the
// files that it has deleted would come back.
func (h history) isFromHerDisk(v pinset.Pin) bool {
	by, _ := v.FromDisk()
	isFirst := len(v.Seen) == 0
	switch {
	case v.ReplacedBy() != "":
		return false
	case len(by) > 0:
		return h.self.IsAmong(by)
	case isFirst:
		return h.folder.HasFed(v) || v.IsPersonal() && h.self.HasMade(v)
	case v.IsFollowedFolder():
		return h.self.HasMade(v)
	case h.isEdit(v) && !hasLostItsDisk(v):
		return false
	}

	// Without the field, a history that she has made alone counts as hers.
	return v.IsPersonal() && h.hasMadeAllUpTo(v)
}

// isEdit reports whether a version without the field "disk" comes after one that has it. An import can have dropped
// what it has inherited of that.
func (h history) isEdit(v pinset.Pin) bool {
	return v.IsEditOfDisk() || slices.ContainsFunc(h.Versions, func(earlier pinset.Pin) bool {
		by, _ := earlier.FromDisk()
		return len(by) > 0 && Knows(v, earlier)
	})
}

// hasLostItsDisk reports whether a withdrawal of 68efc3596 has merged a version with an earlier one. That release has
// dropped the field "disk" then, and those before it have never set it.
func hasLostItsDisk(v pinset.Pin) bool { return len(v.Withdrawn()) > 0 && len(v.Noted().Earlier) > 0 }

// hasMadeAllUpTo reports whether she has made a later version, and all that it includes.
func (h history) hasMadeAllUpTo(v pinset.Pin) bool {
	own := slices.DeleteFunc(slices.Clone(h.self.Peers()), func(id peer.ID) bool { return v.LastNumberOf(id) == 0 })
	if len(own) < len(v.Seen) {
		return false
	}

	// The field Seen does not name the maker of the first version, and an import adds to the field By.
	first := h.Versions[0]
	return h.self.IsAllOf(v.By) || len(first.Seen) == 0 && h.isFromHerDisk(first)
}

// isUnedited reports whether all versions have come straight from the disks of people who are not other members. That
// is how her own history looks in a new cluster.
func (h history) isUnedited() bool {
	others := pinset.AddersOf(h.others...)
	return !slices.ContainsFunc(h.Versions, func(v pinset.Pin) bool {
		if by, carried := v.FromDisk(); len(by) > 0 {
			return carried != "" || by.Overlaps(others)
		}
		if !v.IsFollowedFolder() {
			return true
		}
		return slices.ContainsFunc(h.others, func(id peer.ID) bool { return v.IsMadeBy(id, pinset.AddersOf(id)) })
	})
}

// carriedBy returns the paths that a version of 68efc3596 has carried along, or nil. That release has listed them in a file.
func (s *Store) carriedBy(v pinset.Pin) []string {
	_, list := v.FromDisk()
	raw, _ := os.ReadFile(filepath.Join(s.cfg.CarriedDir, v.ID().String(), filepath.Base(list))) // usually, there is none
	if len(raw) == 0 {
		return nil
	}
	return strings.Split(string(raw), "\x00")
}
