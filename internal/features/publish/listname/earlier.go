package listname

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/ipns"
)

// A name can outlive its newest list, if all members die before a volunteer has looked. So its record
// also names the lists before that one.

const (
	earlierKey   = "_pinfold_earlier" // in the record; CIDs that are separated by spaces, the newest first
	maxEarlier   = 16
	earlierDelay = 10 * time.Second // head start of the newest list
)

// WithEarlier returns an option for the IPNS record that follows another one, which can be nil.
func WithEarlier(previous []byte) ipns.Option {
	roots := rootsIn(previous)
	return ipns.WithMetadata(map[string]any{earlierKey: strings.Join(roots[:min(len(roots), maxEarlier)], " ")})
}

// rootsIn returns the CIDs of the lists that an IPNS record names, the newest first.
func rootsIn(data []byte) (roots []string) {
	record, err := ipns.UnmarshalRecord(data)
	if err != nil {
		return nil
	}
	if value, err := record.Value(); err == nil {
		roots = append(roots, strings.TrimPrefix(value.String(), "/ipfs/"))
	}

	if value, err := record.Metadata(earlierKey); err == nil {
		text, _ := value.AsString() // a value that cannot be read counts as missing
		roots = append(roots, strings.Fields(text)...)
	}
	return roots[:min(len(roots), 1+maxEarlier)]
}

// survivor returns the newest of some lists that can be read completely. The error is that of the first one.
func (s *search) survivor(ctx context.Context, roots []string) (List, error) {
	var searches sync.WaitGroup
	defer searches.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// Each search for a block that nobody has takes long, so they run side by side.
	type result struct {
		List
		err error
	}
	headStart, endHeadStart := context.WithTimeout(ctx, earlierDelay)
	defer endHeadStart()
	results := make([]chan result, len(roots))
	for i, root := range roots {
		results[i] = make(chan result, 1)
		searches.Go(func() {
			if i > 0 {
				<-headStart.Done()
			}
			r := result{err: ctx.Err()}
			if r.err == nil {
				r.List, r.err = s.read(ctx, root)
			}
			results[i] <- r
		})
	}

	var first error
	for _, next := range results {
		r := <-next
		if r.err == nil {
			r.err = s.Fetch(ctx, r.Root)
		}
		if r.err == nil {
			return r.List, nil
		}
		first = cmp.Or(first, r.err)
		endHeadStart()
	}
	return List{}, first
}
