package cluster

import (
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/test"

	"github.com/pinfold/pinfold/pinset"
)

func TestWhichClaimsToBeAnOldPeerCount(t *testing.T) {
	old, other := test.RandPeerIDFatal(t), test.RandPeerIDFatal(t)
	type answers = map[peer.ID]string
	for _, row := range []struct {
		name        string
		given, want pinset.OldPeers
		answers     answers
		note        string
	}{
		{name: "each has its own", answers: answers{"ann": old.String(), "bob": other.String(), "cat": ""},
			want: pinset.OldPeers{old: "ann", other: "bob"}},
		{name: "a guest", answers: answers{"guest": old.String()},
			want: pinset.OldPeers{}, note: "because it is a guest"},
		{name: "a guest does not contest a member's", answers: answers{"ann": old.String(), "guest": old.String()},
			want: pinset.OldPeers{old: "ann"}, note: "because it is a guest"},
		{name: "two members", answers: answers{"ann": old.String(), "bob": old.String()},
			want: pinset.OldPeers{}, note: "ann and bob each say"},
		{name: "the flag wins over the ID", given: pinset.OldPeers{old: ""}, answers: answers{"ann": old.String()},
			want: pinset.OldPeers{old: ""}, note: "--old-peer says otherwise"},
		{name: "the flag wins over the member", given: pinset.OldPeers{other: "ann"}, answers: answers{"ann": old.String()},
			want: pinset.OldPeers{other: "ann"}, note: "--old-peer says otherwise"},
		{name: "the flag agrees", given: pinset.OldPeers{old: "ann"}, answers: answers{"ann": old.String()},
			want: pinset.OldPeers{old: "ann"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			m := move{pairs: pinset.OldPeers{}}
			maps.Copy(m.pairs, row.given)
			m.pair(row.answers, func(id peer.ID) bool { return id == "guest" }, func(id peer.ID) string { return string(id) })

			if diff := cmp.Diff(row.want, m.pairs); diff != "" {
				t.Errorf("pairs (-want +got):\n%s", diff)
			}
			if notes := strings.Join(m.notes, "\n"); !strings.Contains(notes, row.note) || row.note == "" && notes != "" {
				t.Errorf("notes = %q, want %q", notes, row.note)
			}
		})
	}
}
