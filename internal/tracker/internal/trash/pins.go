package trash

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/pinset"
)

// NotePins records in a ledger entry what the trash needs to know about the CID's pins. It must do so while
// they exist, because they cannot be read after their removal. It takes the CID out of the trash if it is
// pinned again.
func (t *Trash) NotePins(e *ledger.Entry, view *allocation.View, pins []pinset.Pin) {
	t.noteVanished(e, pins)
	if !e.Exists() || IsRemoved(e, pins) {
		return
	}
	e.Apply(retention.Listed{})

	pins = usingTrash(pins)
	if IsRemoved(e, pins) {
		if e.Actual == ledger.Nothing {
			e.Apply(retention.Provisional{})
		}
		return
	}

	e.PlacementKey = placementKeyOf(pins)
	noteParent(e, pins)
	e.Apply(retention.Pinned{
		At:      retention.Clocks{Wall: time.Now(), Uptime: t.uptime.now()},
		Options: optionsHash(pins), Policy: PolicyHash(view),
		IsPart: pins[0].IsPart(), IsOld: slices.ContainsFunc(pins, isOld), IsRescued: slices.ContainsFunc(pins, isRescued),
		IsAssigned: e.Desired > ledger.Nothing, HasOneAdder: t.haveOneAdder(pins),
	})
	if slices.ContainsFunc(pins, isOriginal) {
		e.Apply(retention.Protected{})
	}
}

// NoteItem records in the entry of a remnant what the trash needs to know about its item. It does not
// change other entries.
func (t *Trash) NoteItem(ctx context.Context, e *ledger.Entry) error {
	if e.Parent == "" {
		return nil
	}
	item := e.Family(cid.Undef)
	of, err := t.account.Get(ctx, item)
	if err != nil {
		return err
	}
	pins, err := t.holders.Pins(ctx, item)
	if err != nil {
		return err
	}

	e.Apply(retention.ItemChecked{
		At: t.Periods().At(time.Now()), Item: of.Retention,
		IsPinned: len(pins) > 0, IsOld: slices.ContainsFunc(pins, isOld), IsRescued: slices.ContainsFunc(pins, isRescued),
	})
	return nil
}

// IsRemoved reports whether the pins need less of a DAG than this peer holds.
func IsRemoved(e *ledger.Entry, pins []pinset.Pin) bool {
	return ledger.PinnedDepth(pins) < max(e.Actual, ledger.OneBlock)
}

func isOld(p pinset.Pin) bool { return time.Since(p.Created).Abs() >= retention.FreshTime }

// isOriginal reports whether a person has added an item from files, and so may have deleted them since.
func isOriginal(p pinset.Pin) bool {
	return p.IsFromFiles() && !p.IsFollowedFolder() && !p.IsPlaceholder()
}

func isRescued(p pinset.Pin) bool { return p.Rescued }

// HasNoted reports whether NotePins has seen these pins, and the policy with this hash.
func HasNoted(e ledger.Entry, policy uint32, pins []pinset.Pin) bool {
	pins = usingTrash(pins)
	if !e.Retention.IsRescued() && slices.ContainsFunc(pins, isRescued) {
		return false
	}
	if !e.Retention.Stored().Protected && slices.ContainsFunc(pins, isOriginal) {
		return false
	}
	return len(pins) > 0 && e.Retention.IsPinnedWith(optionsHash(pins), policy)
}

// usingTrash leaves out the pins that only add copies, and do not decide about the trash.
func usingTrash(pins []pinset.Pin) []pinset.Pin {
	skipsTrash := func(p pinset.Pin) bool { return !p.Type().UsesTrash() }
	if !slices.ContainsFunc(pins, skipsTrash) {
		return pins
	}
	return slices.DeleteFunc(slices.Clone(pins), skipsTrash)
}

// placementKeyOf returns the placement key of a CID. If its pins differ, one that was given a placement key decides.
func placementKeyOf(pins []pinset.Pin) uint64 {
	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.PlacementKey != 0 })
	return uint64(allocation.PlacementKeyOf(pins[max(i, 0)]))
}

// noteParent records in a ledger entry what the CID is a remnant of.
func noteParent(e *ledger.Entry, pins []pinset.Pin) {
	for _, p := range pins {
		if parent := p.ParentCID(); e.Parent == "" && p.IsRemnant() && parent.Defined() && parent != pinset.V1(p.CID) {
			e.Parent = pinset.CIDText(parent)
		}
	}
}

// optionsHash returns a hash of everything in a CID's pins that selects the holders. It is never 0.
func optionsHash(pins []pinset.Pin) uint32 {
	texts := make([]string, len(pins))
	for i, p := range pins {
		texts[i] = fmt.Sprint(uint64(allocation.PlacementKeyOf(p)), p.Replication.Min, p.Replication.Max, p.Tags, p.Include, p.By, p.Split, p.Raid, p.Shard)
	}
	slices.Sort(texts)
	return shortHash(fmt.Sprint(slices.Compact(texts)))
}

// PolicyHash is like optionsHash for the policy.
func PolicyHash(view *allocation.View) uint32 { return shortHash(fmt.Sprint(view.Policy())) }

func shortHash(text string) uint32 {
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint32(sum[:]) | 1
}
