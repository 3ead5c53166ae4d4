package client

import (
	"context"
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// Everywhere is a number of copies. It means one copy on each member.
const Everywhere = -1

// Options describe a pin. If you have pinned the CID already, the fields that you leave zero keep their values.
// [Client.Add] has an exception for ExpireIn.
type Options struct {
	Name     string            // for people; at most 200 bytes. Several CIDs can have the same name
	Copies   int               // both the minimum and the maximum, or Everywhere; by default, the cluster's Policy decides
	Metadata map[string]string // your own keys and values, which all members can read; they replace all earlier ones
	ExpireIn time.Duration     // at least a second; by default, a pin stays. See Pin.Expires
	Secrets  bool              // only for AddFS: also store known secrets, such as .ssh and .env
}

func (o Options) query() url.Values {
	q := url.Values{}
	if o.Name != "" {
		q.Set("name", o.Name)
	}
	if o.Copies != 0 {
		q.Set("replication", strconv.Itoa(o.Copies))
	}
	if o.ExpireIn != 0 {
		q.Set("expire-in", o.ExpireIn.String())
	}
	for key, value := range o.Metadata {
		q.Set("meta-"+key, value)
	}
	return q
}

// Pin is an entry of the pinset. It tells the cluster to keep an item.
type Pin struct {
	CID      cid.Cid // as CIDv0 or CIDv1, whichever was pinned last
	Owner    string  // tells the pins of one CID apart; usually ""
	Name     string  // as `pinfold pin ls` shows it; can be ""
	Size     int64   // of the item's blocks in bytes, so a little more than its files have; 0 until it is known
	Metadata map[string]string
	Created  time.Time // in whole seconds

	// Expires is zero for a pin that stays. The members remove a pin some minutes after this time, and
	// it is listed until then.
	Expires time.Time

	// The command line and followed folders make versions. These have the same Item, and a
	// later one has a higher Version. Each pin that this package makes is an item of its own.
	Item    string
	Version int64

	// MinCopies and MaxCopies are as in Policy. They are 0 if the policy decides.
	MinCopies, MaxCopies int
}

func newPin(p pinset.Pin) Pin {
	return Pin{
		CID: p.CID, Name: p.Title(), Owner: p.Owner, Size: int64(p.Size), Metadata: p.Metadata,
		Item: fmt.Sprintf("%016x%s", uint64(p.ID()), p.ItemKey().User), Version: int64(p.Number),
		Created: p.Created, Expires: p.ExpireAt, MinCopies: p.Replication.Min, MaxCopies: p.Replication.Max,
	}
}

// Pin makes the cluster keep an item that a member or another IPFS node has, or changes the options of your pin.
// It returns once the pin is on the peer's disk. The members fetch the data afterwards, so keep it available
// until [Client.Wait] has returned. It needs the scope pin.
//
// If only other members have added the data, options make an item of your own.
//
// The error is [ErrInvalid] for an undefined CID or a wrong option, and [ErrNoSpace] if the peer's disk is full.
// It is [ErrConflict] if you have several items with the CID, and none has the name in o.
func (c *Client) Pin(ctx context.Context, id cid.Cid, o Options) error {
	q := o.query()
	q.Set("merge", "true")
	q.Set("own", "true")
	q.Set("mode", "recursive") // a direct pin of the CID keeps only its first block
	_, err := c.peer().PinWith(ctx, id.String(), q)
	return restclient.Public(err)
}

// Unpin removes a pin that [Client.List], [Client.Watch] or [Client.Lookup] has returned. Pin{CID: id} names
// your pin, and never an item that another member has added. The members keep the data for the time in [Policy].Trash, or for as long as it
// has another pin. Unpin needs the scope pin.
//
// The error is [ErrNotFound] if there is no such pin, and [ErrConflict] for one of two versions that were made at the
// same time, or if a CID alone names several items or that of another member. It is [ErrNotAllowed] if too many pins are removed at once. By default, that is more than 20 pins and a fifth of
// the pinset within ten minutes. Pins of the last day do not count.
func (c *Client) Unpin(ctx context.Context, p Pin) error {
	if p.Item == "" && p.Owner == "" {
		return restclient.Public(c.peer().UnpinOwn(ctx, p.CID))
	}
	_, err := c.peer().Unpin(ctx, pinset.Removal{CID: p.CID, Owner: p.Owner})
	return restclient.Public(err)
}

// Lookup returns your pin of a CID, or else any item with it, such as a version of a followed folder. The pins of tokens with
// another owner do not count; [Client.Status] knows those. It needs the scope read.
//
// The error is [ErrNotFound] if there is no such pin.
func (c *Client) Lookup(ctx context.Context, id cid.Cid) (Pin, error) {
	p, err := c.peer().OwnAllocation(ctx, id)
	if err != nil {
		return Pin{}, restclient.Public(err)
	}
	return newPin(p.Pin), nil
}

// Filter selects pins. The zero value selects all.
type Filter struct {
	Name string // only pins with this name; a * at the end matches any rest
}

// List yields the pins of all owners that your token may see, with all versions of each item. Pins that change
// meanwhile can be missing; [Client.Watch] misses none. An error is the last element. It needs the scope read.
//
// The error is [ErrUnavailable], and the list is never empty instead, while the peer has not got the pinset.
func (c *Client) List(ctx context.Context, f Filter) iter.Seq2[Pin, error] {
	q := url.Values{"allocations": {"false"}}
	if f.Name != "" {
		q.Set("name", f.Name)
	}

	return func(yield func(Pin, error) bool) {
		for p, err := range c.peer().Allocations(ctx, q, nil) {
			if !yield(newPin(p.Pin), restclient.Public(err)) {
				return
			}
		}
	}
}

// Wait returns once the item that [Client.Lookup] finds has its minimum of copies, so that you can delete the original. This is the
// strict quorum: if a member is offline and no other can take its place, Wait goes on until it returns or ctx ends.
// A copy that a member has made still counts while that member is offline. But Wait also goes on while no copy is online,
// or while the peer hears no other member. It needs the scope read, and also pin or add.
//
// If fewer members can hold the item than you or the [Policy] have asked for, Wait fails at once with [ErrConflict]. Only the
// default policy adapts, so that with one member, Wait returns at one copy. [Status].Missing then says how many are lacking.
//
// The error is [ErrNotFound] if there is no such pin or it is removed, and [ErrNoSpace] if no member has room. After
// the deadline of ctx, it says what is awaited. No error removes the pin.
func (c *Client) Wait(ctx context.Context, id cid.Cid) error {
	limit := noLimit
	if deadline, ok := ctx.Deadline(); ok {
		// Only the peer knows who is awaited, so its wait must end a moment before the context does.
		left := time.Until(deadline)
		limit = max(left-min(left/10, time.Second/2), time.Millisecond)
	}

	began := time.Now()
	_, err := c.peer().StatusWith(ctx, id, url.Values{"wait": {"pinned"}, "wait-timeout": {limit.String()}})
	if err != nil && ctx.Err() == nil && time.Since(began) >= limit {
		<-ctx.Done()
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return restclient.Public(err)
}

// noLimit is the timeout of a wait that only its context ends. The API has no word for that.
const noLimit = 100 * 365 * 24 * time.Hour

// Change is what [Client.Watch] yields. If Reset or Synced is set, the other fields are empty.
type Change struct {
	Reset  bool // a new list begins, so forget all pins
	Synced bool // the list is complete; changes follow

	CID  cid.Cid // the key for your map; the same as Pins[0].CID
	Pins []Pin   // all present pins of the CID; none if it is gone
}

// Watch follows the pinset. It yields Reset, a Change for each pinned CID, and Synced. Then it yields a Change
// whenever the pins of a CID change, on whichever member. If you apply these to a map, it has what [Client.List] yields.
// Several changes of one CID can come as one. Synced never comes before the peer has got the pinset.
//
// Watch begins again with Reset if you read too slowly, or if the connection breaks. It never holds up the peer.
// While the peer is not available, Watch is silent and keeps trying, so call [Client.ClusterStatus] to learn that.
// That also says if the peer is cut off or was evicted. Its pinset then lacks the changes of the others.
//
// The last element is always an error. It is that of ctx, [ErrUnavailable] after [Client.Close], [ErrNotAllowed] once
// the token is revoked, or [ErrInvalid] for an address that is no address. Watch needs the scope read, and a token without an owner.
func (c *Client) Watch(ctx context.Context) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		peer := c.peer()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(c.closed, cancel)()

		for e, err := range peer.Watch(ctx, nil) {
			if c.closed.Err() != nil {
				err = pinset.Errorf(pinset.KindUnavailable, "watch the items: the client is closed")
			}
			if err != nil {
				yield(Change{}, restclient.Public(err))
				return
			}
			if !yield(newChange(e), nil) {
				return
			}
		}
	}
}

func newChange(e api.WatchEvent) Change {
	change := Change{Reset: e.Type == api.WatchReset, Synced: e.Type == api.WatchSynced}
	change.CID, _ = cid.Decode(e.CID) // a sign has no CID
	for _, p := range e.Pins {
		change.Pins = append(change.Pins, newPin(p))
	}
	return change
}
