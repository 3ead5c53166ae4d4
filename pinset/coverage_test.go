package pinset

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
)

func TestCoverage(t *testing.T) {
	code := Raid(4<<8 | 2)
	carol := []SplitShare{{Name: "carol", Held: 1, Offline: true}}
	for want, a := range map[string]SplitStatus{
		"100 % has 1 copy or more, 62 % has 2, 40 % has 3":                                   {Bytes: 100, ByCopies: []uint64{0, 38, 22, 40}, Copies: 1, Online: 1},
		"100 % has 1 copy or more, 100 % has 2; each part has at least 2 copies, 1 online":   {Bytes: 1, ByCopies: []uint64{0, 0, 1}, Copies: 2, Online: 1},
		"99 % has 1 copy or more, 0 % has 2":                                                 {Bytes: 1 << 60, ByCopies: []uint64{1, 1<<60 - 1}, Short: 2},
		"survives the loss of 1 member":                                                      {Raid: code, Copies: 2, Online: 2, Short: 1},
		"25 % of it has too few shards, and depends on a whole copy":                         {Raid: code, Bytes: 4, ByCopies: []uint64{1, 3}, Whole: []peer.ID{"a"}},
		"survives the loss of 2 members":                                                     {Raid: code, Copies: 3, Online: 3},
		"survives the loss of 2 members, and carol is offline now":                           {Raid: code, Copies: 3, Online: 2, Members: carol},
		"some of it cannot be read until carol is back":                                      {Raid: code, Copies: 1, Members: carol},
		"up to 25 % of it cannot be read, because the members have confirmed too few shards": {Raid: code, Bytes: 4, ByCopies: []uint64{1, 3}},
	} {
		a.Complete = true
		if a.Coverage() != want {
			t.Errorf("got %q, want %q", a.Coverage(), want)
		}
	}
}

func TestTitleSaysUnfinished(t *testing.T) {
	for name, want := range map[string]string{"films": "films (unfinished)", "": "(unfinished)"} {
		if got := (Pin{CID: PlaceholderCID("films"), Name: name, Split: true}).Title(); got != want {
			t.Errorf("the title of %q is %q", name, got)
		}
	}
}
