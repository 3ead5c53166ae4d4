//go:build secondtier

package web_test

import (
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

func TestItemThatIsKeptInParts(t *testing.T) {
	a := harbourStreet()
	it := &a.items[4]
	slow := a.members[5]
	it.Split = &pinset.SplitStatus{Parts: 1432, Complete: true, Bytes: 100 * gb, ByCopies: []uint64{0, 38 * gb, 22 * gb, 40 * gb}, Copies: 1, Short: 2}
	for _, id := range it.Holders {
		it.Split.Members = append(it.Split.Members, pinset.SplitShare{Peer: id, Held: 71 * gb, Missing: 25 * gb})
	}

	it.State = pinset.StateFetching
	it.Copies = 1
	it.Missing = []judge.MissingCopy{{Cause: judge.CauseFetching, Reason: pinset.ReasonFetching, Peer: slow.ID, Name: slow.Name}}
	b := open(t, a, "/web/items/"+it.Pin.CID.String(), desktop)
	b.sees("in 1,432 parts")
	b.sees("2 copies or more")
	b.sees("1998/summer.mkv")
	b.accessible()
	b.picture("item-parts")
}
