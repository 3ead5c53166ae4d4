package datadir

import (
	"os"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// A volunteer's cluster is public, and exists for somebody else's files. So a command that names no
// cluster must never put the user's own files into it.

// IsForVolunteer reports whether a cluster was founded to keep a part of another one's archive. Only
// such a cluster begins without a trash. It stays public after the volunteer has stopped.
func IsForVolunteer(f *identity.Founding) bool {
	policy := f.Policy()
	return policy.Public && policy.Trash == 0
}

// isForVolunteer reports false if the founding record is damaged. The peer then does not start.
func (c Cluster) isForVolunteer() bool {
	raw, _ := os.ReadFile(c.Path("founding"))
	f, err := identity.ParseFounding(raw)
	return err == nil && IsForVolunteer(f)
}

// volunteersLast moves the clusters of volunteers behind the others, so that one of them is the default
// only if there is no other.
func volunteersLast(all []LocalCluster) []LocalCluster {
	var own, helped []LocalCluster
	for _, c := range all {
		if len(all) > 1 && c.isForVolunteer() {
			helped = append(helped, c)
		} else {
			own = append(own, c)
		}
	}
	return append(own, helped...)
}

// CheckUpload returns an error of KindConflict if c is a volunteer's cluster, and the request has not
// named it. f is c's founding record. named is the name or ID in the request, or "".
func (c Cluster) CheckUpload(f *identity.Founding, named string) error {
	if !IsForVolunteer(f) {
		return nil
	}
	if found, err := c.Find(named); named != "" && err == nil && found.ID == c.ID {
		return nil
	}

	name := c.LocalName()
	return pinset.Errorf(pinset.KindConflict, "nothing was added, because %q is a volunteer's cluster, whose files everyone on the Internet can fetch", name).
		WithHint("put your own files into another cluster, or create one: %s\nTo publish them, name this cluster: %s",
			pinset.DoClusterNew.With("NAME").At(c.Home().Command()), pinset.DoAdd.With("FILE").At(c.Home().Command()+" --cluster "+shortName(name)))
}
