package follow

import (
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestVolunteerKeepsWhatTheArchiveLoses(t *testing.T) {
	items := func(from, to int) *archive {
		a := &archive{items: map[string]item{}}
		for i := from; i < to; i++ {
			a.add(item{cid: memberstest.CID(i), size: 10, manifest: "m"})
		}
		return a
	}

	unread := items(50, 100)
	unread.unread = map[string]bool{"m": true}
	list := pinset.Pin{CID: memberstest.CID(1000), Notes: &pinset.Notes{List: true, Items: 50}}
	rules := shareRules{self: "volunteer", space: 500, percent: 20, soon: time.Unix(1, 0), afterHold: time.Unix(2, 0)}
	before := planShare(items(0, 50), nil, list, rules)
	for name, tc := range map[string]struct {
		archive        *archive
		force          bool
		expiring, held int
	}{
		"nothing":                     {archive: items(0, 50)},
		"a few items":                 {archive: items(5, 50), expiring: 5},
		"everything":                  {archive: items(50, 100), held: 50},
		"everything, with force":      {archive: items(50, 100), force: true, expiring: 50},
		"a manifest that nobody sent": {archive: unread},
	} {
		rules.force = tc.force
		changed := planShare(tc.archive, before, list, rules)
		expiring := slices.DeleteFunc(slices.Clone(changed), func(p pinset.Pin) bool { return p.ExpireAt != rules.afterHold })
		held := slices.DeleteFunc(slices.Clone(changed), func(p pinset.Pin) bool { return !isHeld(p) })
		if len(expiring) != tc.expiring || len(held) != tc.held || len(changed) != tc.expiring+tc.held { // a full volunteer adds nothing
			t.Errorf("%s: %d changes, %d expire, %d are held", name, len(changed), len(expiring), len(held))
		}
	}
}
