package overview

import (
	"context"
	"fmt"
	"hash/maphash"
	"strconv"
)

// FetchReports asks the members for the reports that the next overview needs; see package status.
func (sv *Surveyor) FetchReports(ctx context.Context) { sv.status.FetchReports(ctx) }

// Revision returns a text that changes whenever pins, copies or members change. Call it regularly
// while a person watches, because it also makes this peer check who is online. Its cost does
// not depend on the number of pins.
func (sv *Surveyor) Revision(ctx context.Context) string {
	var h maphash.Hash
	h.SetSeed(hashSeed)
	if sv.observe != nil {
		h.WriteString(sv.observe(ctx))
	}
	sv.readFeed()
	_, uncounted, _ := sv.members.Away()
	fmt.Fprintln(&h, sv.state.Vector(), sv.reports.Seqs(), uncounted, sv.index.changed.batches(), sv.snapshots.Load(), sv.problems.changes.Load())
	return strconv.FormatUint(h.Sum64(), 36)
}

func (c *changedItems) batches() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count
}
