package crdtstate_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

func TestItemThatLosesItsKeyGetsAnother(t *testing.T) {
	winner := crdtstatetest.Pin(1).AsNewItem(7)
	winner.Number = 1
	for _, tc := range []struct {
		name     string
		loser    pinset.ItemID
		next     []pinset.Op // committed right after the merge
		restart  bool
		pins     uint64
		moves    bool
		removals int
	}{
		{name: "the winner is removed at once", loser: 8, next: []pinset.Op{{Key: winner.Key()}}, pins: 1, moves: true, removals: 1},
		{name: "the winner is written at once", loser: 8, next: []pinset.Op{crdtstatetest.PinOp(winner)}, pins: 2, moves: true},
		{name: "nobody writes", loser: 8, pins: 2, moves: true},
		{name: "the peer stops before the move", loser: 8, restart: true, pins: 2, moves: true},
		{name: "both are the same item", loser: 7, pins: 1},
		{name: "the loser stores no ID", pins: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := gathered(t, 2, nil)
				defer c.end()
				a, b := c.peers[0], c.peers[1]
				c.Commit(a.state, crdtstatetest.PinOp(winner))
				c.Commit(b.state, crdtstatetest.PinOp(winner.AsNewItem(tc.loser)))
				time.Sleep(time.Minute) // the scan after the start is over

				c.Pull(a.state, b.state)
				if tc.next != nil {
					c.Commit(a.state, tc.next...)
				}
				if tc.restart {
					c.stop(a)
					c.start(a)
				}
				time.Sleep(time.Minute)
				c.Pull(b.state, a.state)
				agree(t, a.state, b.state)

				_, err := b.state.Pin(t.Context(), winner.CID, tc.loser.FurtherOwner())
				if pins := b.state.Summary().Count; pins != tc.pins || (err == nil) != tc.moves {
					t.Errorf("%d pins, want %d; the further pin: %v", pins, tc.pins, err)
				}

				removals := 0
				for entry, err := range b.state.History(t.Context(), pinset.LogPosition{}) {
					if err != nil {
						t.Fatal(err)
					}
					removals += len(entry.Removed)
				}
				if removals != tc.removals {
					t.Errorf("the history has %d removals, want %d", removals, tc.removals)
				}
			})
		})
	}
}
