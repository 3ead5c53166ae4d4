package members

import (
	"context"
	"errors"
	"log/slog"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/pinset"
)

// Reports stores the latest status report of each member, and tells from them which members
// hold a pin. The network needs it, so it is opened before the other components.
type Reports struct {
	*copies.Store
	*copies.Coverage
	log    *slog.Logger
	saving logs.Retry
}

// OpenReports reads the status reports in a store.
func OpenReports(ctx context.Context, store ds.Datastore, key identity.Key, state copies.State, log *slog.Logger) (*Reports, error) {
	isMember := func(id peer.ID) bool { return state.Authority().IsMember(id) }
	countPins := func() uint64 { return state.Summary().Count }
	s, err := copies.OpenStore(ctx, store, key, state.Authority().Founding().ID(), isMember, countPins)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the stored data about the members")
	}
	return &Reports{Store: s, Coverage: copies.NewCoverage(state, s, membership.NewViews(key.ID(), state.Authority)), log: log}, nil
}

// StatusReport returns the signed latest status report of a member or former member.
func (r *Reports) StatusReport(id peer.ID) []byte { return r.LatestRaw(id) }

// Accept stores a status report from another peer, unless this peer has a newer one.
func (r *Reports) Accept(ctx context.Context, raw []byte) (isNew bool, err error) {
	const task = "save the status reports of other members"
	isNew, err = r.Store.Accept(ctx, raw)
	if errors.Is(err, copies.ErrNotSaved) { // only this peer's disk has failed, so do not reject the report
		r.saving.Note(ctx, r.log, task, err)
		return isNew, nil
	}
	if isNew {
		r.saving.Note(ctx, r.log, task, nil)
	}
	return isNew, err
}
