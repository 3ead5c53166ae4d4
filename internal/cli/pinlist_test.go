package cli

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestNameRestoresOnlyTheVersionsThatWereRemovedLast(t *testing.T) {
	now := time.Now()
	all := func(yield func(history.Removed, error) bool) {
		for i, ago := range []time.Duration{0, time.Second, time.Hour} {
			yield(history.Removed{Pin: pinset.Pin{CID: ipfsclienttest.CID(uint64(i)), Item: 7}, At: now.Add(-ago)}, nil)
		}
	}

	n, err := forEach(removedLast(all), func(history.Removed) error { return nil })
	if n != 2 || err != nil {
		t.Errorf("%d versions, want 2; %v", n, err)
	}
}
