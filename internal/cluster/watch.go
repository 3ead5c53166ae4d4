package cluster

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// Feed reports the changes of the state; see crdtstate.Feed.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
	Close()
}

// WatchRoutes returns the endpoint api.Watch with its handler. Each request subscribes to a feed of its own.
func WatchRoutes(state State, subscribe func() Feed) []api.Route {
	return []api.Route{api.HandleStream(api.Watch, func(ctx context.Context, _ api.None) iter.Seq2[api.WatchEvent, error] {
		return func(yield func(api.WatchEvent, error) bool) {
			// The feed opens before the list is read, so that no change falls between the two.
			w := watch{state: state, feed: subscribe(), yield: yield, targets: map[cid.Cid]bool{}}
			defer w.feed.Close()

			if err := w.run(ctx); err != errReaderLeft {
				yield(api.WatchEvent{}, err)
			}
		}
	})}
}

var errReaderLeft = errors.New("the reader has left")

// aliveInterval is the time between two lines of a watch on which nothing happens. These lines keep a
// reverse proxy from closing the connection, and each one makes the API check the token again.
const aliveInterval = 3 * time.Second

// watch sends the pinset and its changes to one reader. It reads the pins of a CID only when the reader
// takes them. So a slow reader costs no more than its feed, which asks for a new list when it is full.
type watch struct {
	state State
	feed  Feed
	yield func(api.WatchEvent, error) bool

	targets map[cid.Cid]bool // changed CIDs to which an alias leads; see sendAliases
}

// watched selects the pins that `pinfold pin ls --all-versions` lists.
var watched = pinset.PinQuery{Sized: true}

// run returns only with an error.
func (w *watch) run(ctx context.Context) error {
	err := w.sendList(ctx)
	for err == nil {
		err = w.follow(ctx, time.Now().Add(aliveInterval))
		if err == nil {
			err = w.sendAliases(ctx)
		}
		if err == nil {
			err = w.send(api.WatchEvent{Type: api.WatchAlive})
		}
	}
	return err
}

func (w *watch) sendList(ctx context.Context) error {
	if err := w.send(api.WatchEvent{Type: api.WatchReset}); err != nil {
		return err
	}

	for pins, err := range stream.GroupByCID(w.state.QueryPins(ctx, watched)) {
		if err != nil {
			return err
		}
		if err := w.sendChange(pins[0].CID, pins); err != nil {
			return err
		}
	}
	return w.send(api.WatchEvent{Type: api.WatchSynced})
}

// follow sends the changes that come before a time.
func (w *watch) follow(ctx context.Context, until time.Time) error {
	waiting, cancel := context.WithDeadline(ctx, until)
	defer cancel()

	for waiting.Err() == nil {
		changes, err := w.feed.Next(waiting)
		switch {
		case err != nil && waiting.Err() != nil:
			return ctx.Err()
		case err != nil:
			return err
		case changes.Rescan:
			return w.sendList(ctx)
		}

		for _, k := range slices.Concat(changes.CIDs, changes.Sized) {
			if err := w.sendPinsOf(ctx, k); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func (w *watch) sendPinsOf(ctx context.Context, k cid.Cid) error {
	all, err := w.state.PinsOf(ctx, k)
	if err != nil {
		return err
	}
	size, err := w.state.Size(ctx, k)
	if err != nil {
		return err
	}

	var listed []pinset.Pin
	for _, p := range all {
		if p.Type().Purpose == pinset.PurposeTarget {
			w.targets[k] = true
		}
		if watched.Match(&p) {
			p.Size = cmp.Or(size, p.Size)
			listed = append(listed, p)
		}
	}
	return w.sendChange(k, listed)
}

// sendAliases sends the aliases of the changed targets. An alias has the size of its target, but the feed
// names only the target. Finding the aliases reads all of them, so it is not done for each change.
func (w *watch) sendAliases(ctx context.Context) error {
	if len(w.targets) == 0 {
		return nil
	}
	targets := w.targets
	w.targets = map[cid.Cid]bool{}

	for alias, err := range w.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.AddressPins}) {
		var data cid.Cid
		if err == nil {
			data, err = pinset.DataOf(ctx, w.state, alias.CID)
		}
		if err == nil && alias.IsAlias() && targets[pinset.V1(data)] {
			err = w.sendPinsOf(ctx, alias.CID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *watch) sendChange(k cid.Cid, pins []pinset.Pin) error {
	return w.send(api.WatchEvent{Type: api.WatchChange, CID: pinset.V1(k).String(), Pins: pins})
}

func (w *watch) send(e api.WatchEvent) error {
	if !w.yield(e, nil) {
		return errReaderLeft
	}
	return nil
}
