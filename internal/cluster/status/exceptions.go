package status

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// exceptionsRequest returns a set that a status report names, but does not contain.
const exceptionsRequest ask.Kind[exceptionsArgs, exceptionsFrame] = "exceptions"

type exceptionsArgs struct {
	Author []byte `cbor:"p"`
	Want   []byte `cbor:"w"` // digest of the set
	Have   []byte `cbor:"h"` // digest of the author's set that the sender has
}

// Check returns an error if a digest has the wrong length.
func (a exceptionsArgs) Check() error {
	if len(a.Want) != 32 || len(a.Have) != 32 {
		return errors.New("want two digests of 32 bytes")
	}
	return nil
}

type exceptionsFrame struct {
	Entries []byte `cbor:"e"`
	IsWhole bool   `cbor:"w,omitempty"` // whether the frames contain the set, and not its difference to the sender's
}

const (
	frameEntries   = 4096            // number of entries in an exceptionsFrame
	setsAtOnce     = 4               // number of sets that this peer fetches at the same time
	sourcesPerSet  = 4               // number of members that this peer asks for a set in one round
	firstSetRetry  = 2 * time.Second // pause after the first round that has left a report incomplete
	latestSetRetry = time.Minute     // longest pause between two rounds
)

// keepExceptions fetches and saves the sets that do not fit into status reports, until ctx ends.
func (rp *Reporter) keepExceptions(ctx context.Context) {
	note := logs.Retrying(rp.log, "save which pins the members lack")
	save := func(ctx context.Context, all bool) { note(ctx, rp.reports.SaveExceptions(ctx, all)) }
	defer save(context.WithoutCancel(ctx), true)

	backoff := wait.Backoff{First: firstSetRetry, Max: latestSetRetry}
	_ = wait.Loop{Wake: rp.reports.NewlyIncomplete()}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		save(ctx, false)
		if rp.fetchAllExceptions(ctx) {
			backoff.Reset()
			return latestSetRetry, nil
		}
		return backoff.Next(), nil
	})
}

// fetchAllExceptions reports whether it has got all sets that were missing.
func (rp *Reporter) fetchAllExceptions(ctx context.Context) bool {
	g := new(errgroup.Group)
	g.SetLimit(setsAtOnce)
	for _, r := range rp.reports.Incomplete() {
		g.Go(func() error { return rp.fetchExceptions(ctx, r) })
	}
	return g.Wait() == nil
}

// fetchExceptions asks the author of a report for its set, and then some other members.
func (rp *Reporter) fetchExceptions(ctx context.Context, r copies.Incomplete) error {
	sources := slices.Collect(maps.Keys(rp.members.Connected()))
	rand.Shuffle(len(sources), func(i, j int) { sources[i], sources[j] = sources[j], sources[i] })
	if i := slices.Index(sources, r.Author); i > 0 {
		sources[0], sources[i] = sources[i], sources[0]
	}

	for _, id := range sources[:min(len(sources), sourcesPerSet)] {
		x, err := rp.askExceptions(ctx, id, r)
		if err == nil {
			rp.reports.Complete(r.StatusReport, x)
			return nil
		}
		rp.log.Debug("a member does not tell which pins a report names", "peer", id, "author", r.Author, "err", err)
	}
	return errors.New("no member has sent the set")
}

func (rp *Reporter) askExceptions(ctx context.Context, id peer.ID, r copies.Incomplete) (copies.Exceptions, error) {
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()

	want, have := r.Except.Digest(), r.Base.Digest()
	base := r.Base
	var entries []byte
	for f, err := range rp.members.AskList(ctx, id, exceptionsRequest, exceptionsArgs{[]byte(r.Author), want[:], have[:]}) {
		if err != nil {
			return copies.Exceptions{}, err
		}
		if f.IsWhole {
			base = copies.Exceptions{}
		}
		entries = append(entries, f.Entries...)
		if uint64(len(entries)) > r.Except.Len()*copies.EntryBytes {
			return copies.Exceptions{}, errors.New("the answer is longer than the set")
		}
	}
	return r.Except.Rebuild(base, entries)
}

func (rp *Reporter) sendExceptions(_ context.Context, _ peer.ID, args exceptionsArgs, reply ask.Reply[exceptionsFrame]) error {
	entries, isWhole, ok := rp.reports.Difference(peer.ID(args.Author), [32]byte(args.Have), [32]byte(args.Want))
	if !ok {
		return pinset.NotFound("this computer does not have this list of missing items")
	}

	for chunk := range slices.Chunk(entries, frameEntries) {
		if err := reply.Send(exceptionsFrame{copies.EncodeEntries(chunk), isWhole}); err != nil {
			return err
		}
	}
	return nil
}
