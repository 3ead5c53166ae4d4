package cluster

import (
	"maps"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Two members that do not hear each other can change the same version of a folder. Then only one
// of the results is the newest version. To find the other one, each changed folder names the
// versions that it was made from, its bases.

// maxBases is the number of bases that a version keeps, the latest first.
const maxBases = 16

// withBases returns a pin that names last and the merged versions as its bases.
func withBases(p, last pinset.Pin, merged ...cid.Cid) pinset.Pin {
	bases := []cid.Cid{last.CID}
	if sameCID(p.CID, last.CID) && len(basesOf(last)) > 0 { // the files have not changed
		bases = basesOf(last)
	}
	return namingBases(p, append(bases, merged...))
}

func namingBases(p pinset.Pin, bases []cid.Cid) pinset.Pin {
	words := []string{p.CID.String()}
	for _, k := range bases {
		if len(words) <= maxBases && !slices.Contains(words[1:], k.String()) {
			words = append(words, k.String())
		}
	}
	meta := map[string]string{}
	maps.Copy(meta, p.Metadata)
	meta[pinset.BasesMetadata], p.Metadata = strings.Join(words, " "), meta
	return p
}

// basesOf returns nothing if a pin has only inherited its metadata from another one.
func basesOf(p pinset.Pin) []cid.Cid {
	var all []cid.Cid
	for word := range strings.FieldsSeq(p.Metadata[pinset.BasesMetadata]) {
		if k, err := cid.Decode(word); err == nil {
			all = append(all, k)
		}
	}
	if len(all) == 0 || !sameCID(all[0], p.CID) {
		return nil
	}
	return all[1:]
}

// parentsOf returns the indexes of the older versions that version i continues. If its base is not
// among them, that is the latest one that does not come from the same base.
func parentsOf(versions []Version, i int) (parents []int) {
	bases := basesOf(versions[i].Pin)
	for _, k := range bases {
		if j := indexOfVersion(versions[:i], k); j >= 0 {
			parents = append(parents, j)
		}
	}

	if len(bases) > 0 && indexOfVersion(versions[:i], bases[0]) >= 0 {
		return parents
	}
	for j := i - 1; j >= 0; j-- {
		if len(bases) == 0 || !comesFrom(versions, j, bases[0]) {
			return append(parents, j)
		}
	}
	return parents
}

// comesFrom reports whether version i was made from a base, in one step or in several.
func comesFrom(versions []Version, i int, base cid.Cid) bool {
	for i >= 0 {
		bases := basesOf(versions[i].Pin)
		if len(bases) == 0 {
			return false
		}
		if sameCID(bases[0], base) {
			return true
		}
		i = indexOfVersion(versions[:i], bases[0])
	}
	return false
}

// ancestorsOf reports for each version whether version i continues it, or is that version.
func ancestorsOf(versions []Version, i int) []bool {
	is := make([]bool, len(versions))
	for is[i] = true; i > 0; i-- {
		if is[i] {
			for _, j := range parentsOf(versions, i) {
				is[j] = true
			}
		}
	}
	return is
}

// markApart sets the field Apart. Of several such versions in a row, it marks only the last one.
func markApart(versions []Version) {
	covered := make([]bool, len(versions))
	for i := len(versions) - 1; i >= 0; i-- {
		versions[i].Apart = !covered[i] && i < len(versions)-1
		for _, j := range parentsOf(versions, i) {
			covered[j] = true
		}
	}
}

// ApartVersions returns the numbers of the versions that are apart, counted from 1; see
// Version.Apart. pins are all versions of an item, the oldest first.
func ApartVersions(pins []pinset.Pin) (numbers []int) {
	versions := make([]Version, len(pins))
	for i, p := range pins {
		versions[i].Pin = p
	}
	markApart(versions)
	for i, v := range versions {
		if v.Apart {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

// commonBase returns the latest version that both version i and the newest one continue, or
// cid.Undef.
func commonBase(versions []Version, i int) cid.Cid {
	own, newest := ancestorsOf(versions, i), ancestorsOf(versions, len(versions)-1)
	for j := i - 1; j >= 0; j-- {
		if own[j] && newest[j] {
			return versions[j].Pin.CID
		}
	}
	return cid.Undef
}

func indexOfVersion(versions []Version, k cid.Cid) int {
	return slices.IndexFunc(versions, func(v Version) bool { return sameCID(v.Pin.CID, k) })
}

func newestOf(versions []Version) pinset.Pin { return versions[len(versions)-1].Pin }

func sameCID(a, b cid.Cid) bool {
	return a.Defined() && b.Defined() && pinset.V1(a).Equals(pinset.V1(b))
}
