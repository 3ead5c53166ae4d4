package pinset

import "testing"

func TestCoverage(t *testing.T) {
	code, carol := Raid(4<<8|2), []ArchiveShare{{Name: "carol", Held: 1, Offline: true}}
	for want, a := range map[string]Archive{
		"100 % has 1 copy or more, 62 % has 2, 40 % has 3":                   {Bytes: 100, ByCopies: []uint64{0, 38, 22, 40}, Copies: 1},
		"99 % has 1 copy or more, 0 % has 2":                                 {Bytes: 1 << 60, ByCopies: []uint64{1, 1<<60 - 1}, Short: 2},
		"survives the loss of 2 more members":                                {Raid: code, Copies: 3, Online: 3},
		"survives the loss of 1 more member (survives 2 when carol is back)": {Raid: code, Copies: 3, Online: 2, Members: carol},
		"some of it cannot be read until carol is back":                      {Raid: code, Copies: 1, Members: carol},
		"the members have confirmed too few shards for 25 % of it":           {Raid: code, Bytes: 4, ByCopies: []uint64{1, 3}},
	} {
		if a.Complete = true; a.Coverage() != want {
			t.Errorf("got %q, want %q", a.Coverage(), want)
		}
	}
}

func TestTitleSaysUnfinishedOnce(t *testing.T) {
	for name, want := range map[string]string{"films": "films (unfinished)", "films (unfinished)": "films (unfinished)", "": "(unfinished)", "(unfinished)": "(unfinished)"} {
		if got := (Pin{CID: PlaceholderCID("films"), Name: name, Split: true}).Title(); got != want {
			t.Errorf("the title of %q is %q", name, got)
		}
	}
}
