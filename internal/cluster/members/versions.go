package members

import (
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
	a := ms.state.Authority()
	newest := ms.Totals().NewestVersion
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
		out = append(out, kindMemberTooOld.Found(health.Args{"members": membership.Names(a, tooOld)}).On(tooOld[0]))
	}
	if len(old) > 0 {
		f := kindUpdate.Found(health.Args{"members": membership.Names(a, old), "version": newest})
		if slices.Contains(old, ms.self) {
			f.Todo = pinset.Advise("install the new version on this computer, and restart pinfold. To see the versions: %s", pinset.DoPeersWide)
		}
		out = append(out, f)
	}
	return out
}
