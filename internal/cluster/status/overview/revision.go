package overview

import (
	"context"
	"fmt"
	"hash/maphash"
	"strconv"
)

// FetchReports asks the members for the reports that the next overview needs; see package status.
func (ag *Aggregator) FetchReports(ctx context.Context) { ag.status.FetchReports(ctx) }

// Revision returns a text that changes whenever pins, copies or members change. Call it regularly
// while a person watches, because it also makes this peer check who is online. Its cost does
// not depend on the number of pins.
func (ag *Aggregator) Revision(ctx context.Context) string {
	var h maphash.Hash
	h.SetSeed(hashSeed)
	if ag.observe != nil {
		h.WriteString(ag.observe(ctx))
	}
	ag.readFeed()
	_, uncounted, _ := ag.members.Away()
	fmt.Fprintln(&h, ag.state.Vector(), ag.reports.Seqs(), uncounted, ag.index.changed.batches(), ag.snapshots.Load(), ag.problems.changes.Load())
	return strconv.FormatUint(h.Sum64(), 36)
}

func (c *changedItems) batches() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count
}
