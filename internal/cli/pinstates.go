package cli

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// These limit what the states add to the time of `pin ls`.
const (
	statesTime = 5 * time.Second
	statesPage = 1000
	maxStates  = 5000
)

var errTooManyStates = errors.New("too many items are not safe")

// unsafeItems has the states of the items that are not safe, by stateKey, or by the owner of a list.
type unsafeItems map[string]pinset.State

// stateKey is the same for both versions of a CID.
func stateKey(k cid.Cid) string { return cid.NewCidV1(k.Type(), k.Hash()).KeyString() }

// mark returns what stands in front of an item's CID. Scripts expect the CID at the end of the line.
func (u unsafeItems) mark(key string) string {
	if state, isUnsafe := u[key]; isUnsafe {
		return "  " + state.Words()
	}
	return ""
}

// load asks for the states of some CIDs, or of all items if there are none. It reads the peer's last
// count, because asking the members about each item would be slow. After an error, some are missing.
func (u unsafeItems) load(ctx context.Context, running *restclient.Client, cids []cid.Cid) error {
	ctx, cancel := context.WithTimeout(ctx, statesTime)
	defer cancel()

	o, err := restclient.Get(ctx, running, overview.Get)
	if err != nil || o.State == pinset.StateSafe {
		return err
	}

	if len(cids) == 0 {
		return u.find(ctx, running, overview.ItemQuery{Rows: true}, o.CutOff)
	}
	for _, k := range cids {
		if err := u.find(ctx, running, overview.ItemQuery{Search: k.String()}, o.CutOff); err != nil {
			return err
		}
	}
	return nil
}

// find adds those items of a query that are not safe.
func (u unsafeItems) find(ctx context.Context, running *restclient.Client, q overview.ItemQuery, isCutOff bool) error {
	q.States = slices.DeleteFunc(pinset.States(), func(s pinset.State) bool { return s == pinset.StateSafe })
	q.Order = overview.ItemsByName
	q.Limit = statesPage
	for ; q.Offset < maxStates; q.Offset += q.Limit {
		page, err := restclient.Call(ctx, running, overview.ListItems, q)
		if err != nil {
			return err
		}

		for _, it := range page.Items {
			state := judge.Proven(it.State, !isCutOff)
			switch {
			case state == pinset.StateSafe: // it has got its copies since the count
			case it.List != nil:
				u[pinset.ListOwner+it.List.Name] = state
			default:
				u[stateKey(it.Pin.CID)] = state
			}
		}
		if q.Offset+q.Limit >= page.Total {
			return nil
		}
	}
	return errTooManyStates
}
