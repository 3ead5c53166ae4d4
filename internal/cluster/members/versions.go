package members

import (
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/mod/semver"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// maxVersion is the length in bytes of the longest version that counts as a release.
const maxVersion = 20

// semantic returns a version in the form that package semver expects.
func semantic(version string) string { return "v" + strings.TrimPrefix(version, "v") }

// newestVersion returns the newest release among the members' versions, such as "1.2.0", or "".
// Versions such as 1.3.0-dev do not count, because the other members cannot install them.
func newestVersion(members []identity.Record) string {
	newest := ""
	for _, m := range members {
		v := semantic(m.Version)
		if len(v) <= maxVersion && semver.Canonical(v) == v && semver.Prerelease(v) == "" && semver.Compare(v, newest) > 0 {
			newest = v
		}
	}
	return strings.TrimPrefix(newest, "v")
}

// UpdateTo returns newest if a member has an older version, or none that can be compared.
// Otherwise it returns "".
func UpdateTo(m identity.Record, newest string) string {
	if semver.Compare(semantic(m.Version), semantic(newest)) < 0 {
		return newest
	}
	return ""
}

func (ms *Members) checkVersions() (out []health.Finding) {
	a, newest := ms.state.Authority(), ms.Totals().NewestVersion
	var old, tooOld []peer.ID
	for _, m := range a.Members() {
		switch {
		case m.Level < a.Level():
			tooOld = append(tooOld, m.Peer)
		case UpdateTo(m, newest) != "":
			old = append(old, m.Peer)
		}
	}

	if tooOld = slices.DeleteFunc(tooOld, func(id peer.ID) bool { return id == ms.self }); len(tooOld) > 0 { // the state reports this peer
		out = append(out, health.Finding{
			Code: "member-too-old", Severity: health.Warning, Peer: tooOld[0],
			Title:  "pinfold is too old for this cluster on " + membership.Names(a, tooOld),
			Detail: "these members keep their data, but get no new items",
			Todo:   pinset.Advise("ask their owners to update pinfold"),
		})
	}
	if len(old) > 0 {
		f := health.Finding{
			Code: "update", Severity: health.Info,
			Title:  fmt.Sprintf("%s should update to pinfold %s", membership.Names(a, old), newest),
			Detail: "another member has that version. Members with different versions work together",
			Todo:   pinset.Advise("ask the owners to update pinfold. To see the versions: %s", pinset.DoPeersWide),
		}
		if slices.Contains(old, ms.self) {
			f.Todo = pinset.Advise("install the new version on this computer, and restart pinfold. To see the versions: %s", pinset.DoPeersWide)
		}
		out = append(out, f)
	}
	return out
}
