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
// It can have safe ones, too. Under the key "", it has the state of all other items, which can be unknown.
type unsafeItems map[string]pinset.State

// stateKey is the same for both versions of a CID.
func stateKey(k cid.Cid) string { return cid.NewCidV1(k.Type(), k.Hash()).KeyString() }

// load asks for the states of some CIDs, or of all items if there are none. It reads the peer's last
// count, because asking the members about each item would be slow. After an error, some are missing.
func (u unsafeItems) load(ctx context.Context, running *restclient.Client, cids []cid.Cid) error {
	ctx, cancel := context.WithTimeout(ctx, statesTime)
	defer cancel()

	o, err := running.Get(ctx, overview.Get)
	if err != nil {
		return err
	}

	// A CID can be an older version. The overview and the list of items leave those out, even if they lack files.
	for _, k := range cids {
		it, err := running.Call(ctx, overview.GetItem, overview.OneItem{CID: k})
		if err != nil {
			return err
		}
		u[stateKey(k)] = judge.Proven(it.State, !o.CutOff)
	}

	if len(cids) == 0 && o.State != pinset.StateSafe {
		err = u.find(ctx, running, o.CutOff)
	}
	u[""] = judge.OfTheRest(len(cids) == 0 && err == nil && !o.CutOff && !o.Counting && !o.Reading)
	return err
}

// find adds the items that are not safe.
func (u unsafeItems) find(ctx context.Context, running *restclient.Client, isCutOff bool) error {
	q := overview.ItemQuery{Rows: true, Order: overview.ItemsByName, Limit: statesPage}
	q.States = slices.DeleteFunc(pinset.States(), func(s pinset.State) bool { return s == pinset.StateSafe })
	for ; q.Offset < maxStates; q.Offset += q.Limit {
		page, err := running.Call(ctx, overview.ListItems, q)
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
