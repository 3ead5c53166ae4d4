package status

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// This file gives the tests in package status_test access to unexported names.

const (
	ChangesTime   = changesTime
	WatchInterval = watchInterval
)

func (rp *Reporter) NewStatusReport(r pinset.HoldingReport, last *copies.StatusReport) copies.StatusReport {
	return rp.newStatusReport(r, last)
}

// CountAllParts is SplitOf without any memory: it looks up each part in the manifest, and counts them together.
func (rp *Reporter) CountAllParts(ctx context.Context, parent pinset.Pin) (*pinset.SplitStatus, error) {
	var cids []cid.Cid
	for _, k := range rp.manifests.get(ctx, parent) {
		cids = append(cids, k.Value())
	}
	kept, err := rp.keptOf(ctx, parent, cids, rp.manifests.unreadOf(ctx, parent))

	offline, _ := rp.members.OfflineSince()
	a := rp.countKept(parent, kept, offline)
	if kept.parts < int(parent.Parts) {
		a.Complete = false
		a.Copies = 0
		a.Online = 0
		a.Short = max(a.Short, 1)
	}
	rp.describeMembers(a.Members)
	return a, err
}
