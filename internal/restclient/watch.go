package restclient

import (
	"context"
	"fmt"
	"hash/maphash"
	"iter"
	"net/http"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Watch yields the events of api.Watch, for a reader that keeps a map of the pins. Unlike the peer, it names
// each CID in the version that its first pin has, and leaves out the events that would not change that map.
//
// After an error of KindUnavailable, it calls retrying, unless that is nil, and sends the request again. The next
// event is then a reset. The sequence ends only with another error, or with that of ctx.
func (c *Client) Watch(ctx context.Context, retrying func(error)) iter.Seq2[api.WatchEvent, error] {
	return func(yield func(api.WatchEvent, error) bool) {
		backoff := wait.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}
		for {
			var failure error = pinset.Errorf(pinset.KindUnavailable, "pinfold at %s has ended the watch", c.address)
			known := knownPins{}
			for line, err := range c.watchLines(ctx) {
				if err != nil {
					failure = err
					break
				}
				if line.Type == api.WatchAlive { // a peer that fails after each list must not be asked at full speed
					backoff.Reset()
				}
				for _, e := range known.apply(line) {
					if !yield(e, nil) {
						return
					}
				}
			}

			if pinset.KindOf(failure) != pinset.KindUnavailable {
				yield(api.WatchEvent{}, failure)
				return
			}
			if retrying != nil && ctx.Err() == nil {
				retrying(failure)
			}
			if err := wait.Sleep(ctx, backoff.Next()); err != nil {
				yield(api.WatchEvent{}, fmt.Errorf("%w: %w", ctx.Err(), failure))
				return
			}
		}
	}
}

// watchSilence is the time without a line after which a connection counts as broken. The peer sends one every few seconds.
const watchSilence = 30 * time.Second

// watchLines yields the lines of one request.
func (c *Client) watchLines(ctx context.Context) iter.Seq2[watchLine, error] {
	return func(yield func(watchLine, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		lines := eachLine(ctx, c, request{method: http.MethodGet, path: api.Watch.Path}, decodeWatchLine)
		stream.WithIdleTimeout(watchSilence, cancel, lines)(yield)
	}
}

// watchLine is an event, and a hash of its text.
type watchLine struct {
	api.WatchEvent
	hash uint64
}

var lineSeed = maphash.MakeSeed()

func decodeWatchLine(text []byte) (watchLine, error) {
	e, err := decodeJSON[api.WatchEvent](text)
	return watchLine{e, maphash.Bytes(lineSeed, text)}, err
}

// knownPins has the last change of each CID that the reader has in its map, by the text of the CIDv1.
type knownPins map[string]knownPin

type knownPin struct {
	cid  cid.Cid // in the version in which the reader has it
	hash uint64
}

// apply returns the events that the reader gets for a line.
func (known knownPins) apply(line watchLine) (events []api.WatchEvent) {
	switch line.Type {
	case api.WatchReset:
		clear(known)
		return []api.WatchEvent{line.WatchEvent}
	case api.WatchSynced:
		return []api.WatchEvent{line.WatchEvent}
	case api.WatchChange:
	default:
		return nil
	}

	old, isKnown := known[line.CID]
	if isKnown && old.hash == line.hash {
		return nil
	}
	if isKnown && (len(line.Pins) == 0 || line.Pins[0].CID != old.cid) {
		delete(known, line.CID)
		events = append(events, api.WatchEvent{Type: api.WatchChange, CID: old.cid.String()})
	}
	if len(line.Pins) > 0 {
		k := line.Pins[0].CID
		known[line.CID] = knownPin{k, line.hash}
		events = append(events, api.WatchEvent{Type: api.WatchChange, CID: k.String(), Pins: line.Pins})
	}
	return events
}
