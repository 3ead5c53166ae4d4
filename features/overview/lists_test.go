package overview

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestOnlyLostShortAndRefusedRowsAreAnAlarm(t *testing.T) {
	refusal := []pinset.Holding{{Local: pinset.Local{Status: pinset.StatusRefused}}}
	for name, test := range map[string]struct {
		reported pinset.Summary
		own      Item
		want     ItemState
	}{
		"not found":    {own: Item{State: ItemFailed}, want: ItemIncomplete},
		"wrong":        {pinset.Summary{Path: &pinset.PathStatus{Wrong: "no such name"}}, Item{State: ItemFailed}, ItemIncomplete},
		"waiting":      {own: Item{State: ItemWaiting}, want: ItemIncomplete},
		"partly":       {own: Item{State: ItemPartial, Size: 1}, want: ItemIncomplete},
		"being copied": {own: Item{State: ItemFetching, Holders: []peer.ID{"a"}}, want: ItemFetching},
		"short":        {own: Item{State: ItemShort, Holders: []peer.ID{"a"}}, want: ItemShort},
		"refused":      {pinset.Summary{Holdings: refusal}, Item{State: ItemShort}, ItemShort},
		"lost":         {pinset.Summary{Had: true}, Item{State: ItemFailed, Had: true}, ItemFailed},
		"only offline": {own: Item{State: ItemLost}, want: ItemLost},
	} {
		if got := (&incomplete{Summary: test.reported}).asRow(test.own); got != test.want {
			t.Errorf("%s: the list is %s, want %s", name, got, test.want)
		}
	}
}
