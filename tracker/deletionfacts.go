package tracker

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/retention"
)

func (t *Tracker) periods() retention.Periods {
	return retention.Periods{Trash: t.cfg.TrashPeriod(), Keep: t.cfg.Keep, Uptime: t.uptime.now()}
}

// garbage is the verdict on data that has never counted as a copy, such as a fetch that does not fit.
func garbage() deletion.Verdict { return deletion.Decide(deletion.Facts{Claim: deletion.Garbage}) }

// isRemoved reports whether the pins need less of an item than this peer holds.
func isRemoved(e *ledger.Entry, pins []pinset.Pin) bool {
	return ledger.PinnedExtent(pins) < max(e.Placed, ledger.OneBlock)
}

// optionsHash returns a hash of everything in an item's pins that selects the holders. It is never 0.
func optionsHash(pins []pinset.Pin) uint32 {
	texts := make([]string, len(pins))
	for i, p := range pins {
		texts[i] = fmt.Sprint(uint64(allocation.PlaceOf(p)), p.Replication.Min, p.Replication.Max, p.Tags, p.Include, p.By, p.Split, p.Raid, p.Shard)
	}
	slices.Sort(texts)
	return shortHash(fmt.Sprint(slices.Compact(texts)))
}

// policyHash is like optionsHash for the policy.
func policyHash(view *allocation.View) uint32 { return shortHash(fmt.Sprint(view.Policy())) }

func shortHash(text string) uint32 {
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint32(sum[:]) | 1
}
