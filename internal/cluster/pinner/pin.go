package pinner

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Keep says what a pin keeps if its owner pins the CID again. The protocols differ in that.
type Keep uint8

const (
	// KeepAll changes only the options that the request names.
	KeepAll Keep = iota
	// KeepName replaces all options, and keeps the name unless the request has one.
	KeepName
	// KeepUnknown is like KeepName, for clients of ipfs-cluster. It also keeps the options that they do not
	// know, and the named members, because ipfs-cluster leaves a pin where it is.
	KeepUnknown
)

// Request asks for one owner's pin of a CID.
type Request struct {
	By      api.Caller
	CID     cid.Cid
	Owner   string
	Address string // ROOT/PATH if the client has named the CID that way, or ""
	Keep    Keep

	// Options sets the options that the client names. p has those that the pin keeps or inherits. current is the
	// pin that exists now, or zero. Options runs while no other request can change that pin. It can be nil.
	Options func(p *pinset.Pin, current pinset.Pin) error

	// From is the CID of another pin of the owner, or undefined. The new pin becomes the next version of
	// that item, and inherits its options in place of keeping any.
	From cid.Cid

	Means Means
	Name  string // says which item is meant, for Separate and Own

	Adopt   bool        // take over the pin that the owner of the IPFS node has made; needs an admin
	Search  bool        // let this peer ask strangers for the CID, although a member has uploaded it; needs an admin
	Records []pinset.Op // are stored in the same delta as the pin
}

// Result is a pin that is on this peer's disk. Only CID and Owner are needed to wait for it.
type Result struct {
	Pin    pinset.Pin
	Change pinset.ChangeID

	// Changed names the options that the request has changed. It is nil unless KeepAll has found a pin.
	Changed []string
	// Repeated is true if the owner had pinned as much of the data before.
	Repeated bool
}

// Pin adds or changes a pin, and returns once it is on this peer's disk. The error is KindForbidden
// if the caller's token may not change it, and KindNotFound if r.From is not pinned. It wraps
// pinset.ErrRecursive if the request would make a recursive pin direct.
func (pn *Pinner) Pin(ctx context.Context, r Request) (done Result, err error) {
	if r.Adopt && !r.By.Admin {
		return done, pinset.Forbidden("%s may not use adopt=true: this needs scope %s", r.By.Name, pinset.ScopeAdmin)
	}
	if r.Search && !r.By.Admin {
		return done, pinset.Forbidden("%s may not use search=true: this needs scope %s", r.By.Name, pinset.ScopeAdmin)
	}
	inherited, err := pn.inherited(ctx, r)
	if err != nil {
		return done, err
	}
	to, err := pn.target(ctx, r, inherited)
	if err != nil {
		return done, err
	}

	var before pinset.Pin
	done.Pin, done.Change, err = pn.cluster.ChangePinWith(ctx, r.CID, to.owner, r.Records, func(current pinset.Pin, exists bool) (pinset.Pin, error) {
		if err := r.By.CheckName(current.Name); exists && err != nil {
			return current, err
		}
		if !current.Expired(pn.cfg.Now()) {
			before = current
		}
		if before.IsPersonal() && !to.mayBePersonal {
			return current, errJustAdded
		}
		return r.next(before, inherited, to)
	})
	if errors.Is(err, errJustAdded) {
		return pn.Pin(ctx, r)
	}
	if err == nil && r.Adopt {
		err = pn.cfg.Tracker.Adopt(ctx, r.CID)
	}
	if err == nil && r.Search {
		err = pn.search(ctx, r.CID)
	}
	if err != nil {
		return Result{}, err
	}
	pn.cfg.Tracker.Hold(ctx, r.CID)

	done.Repeated = before.CID.Defined() && before.Mode == done.Pin.Mode
	if r.continues(before) {
		done.Changed = api.ChangedOptions(before, done.Pin)
	}
	return done, nil
}

var errJustAdded = errors.New("a person has added the data since the pin was chosen")

// search restarts all fetches, because the data of a split pin has other CIDs.
func (pn *Pinner) search(ctx context.Context, k cid.Cid) error {
	if err := pn.cluster.AllowSearch(ctx, k); err != nil {
		return err
	}
	return pn.cfg.Tracker.RestartFetches(ctx)
}

// continues reports whether a request changes the current pin, which can be zero, instead of making it anew.
func (r Request) continues(current pinset.Pin) bool {
	return current.CID.Defined() && r.Keep == KeepAll && !r.From.Defined()
}

// next returns the pin that a request stores. current and inherited are zero if there is no such pin.
func (r Request) next(current, inherited pinset.Pin, to target) (p pinset.Pin, err error) {
	switch {
	case r.continues(current):
		p = current
	case r.From.Defined():
		p = inherited
	case r.Keep == KeepUnknown:
		p = pinset.Pin{Tags: current.Tags, Priority: current.Priority, Gateway: current.Gateway, Include: current.Include}
	}
	if r.Options != nil {
		if err := r.Options(&p, current); err != nil {
			return p, err
		}
	}

	p.CID = r.CID
	p.Owner = to.owner
	p.PlacementKey = cmp.Or(p.PlacementKey, to.placementKey)
	p.Address = cmp.Or(r.Address, p.Address)
	// The request brings no data, so nobody may have an original, and the pin counts as a rescue. A caller with an
	// owner of its own, such as a linked cluster, is trusted to have the original.
	p.Rescued = r.By.Owner == ""
	if !current.CID.Defined() || r.continues(current) {
		p.Item = cmp.Or(p.Item, to.item)
	}

	if to.isAmbiguous && len(api.ChangedOptions(current, p)) > 0 {
		return p, errAmbiguous(r.CID)
	}
	if r.Keep != KeepAll {
		p.Name = cmp.Or(p.Name, current.Name)
	}
	losesName := p.Name != current.Name && current.Name != "" && strings.TrimSpace(p.Name) == ""
	if losesName && r.Means != Shared { // Kubo lets its clients clear a name
		return p, pinset.Invalid("the name is empty: people find an item by its name")
	}
	return p, r.By.CheckName(p.Name)
}

// inherited returns the next version of the pin of r.From, or zero if that is undefined.
func (pn *Pinner) inherited(ctx context.Context, r Request) (p pinset.Pin, err error) {
	if !r.From.Defined() {
		return p, nil
	}
	if pinset.V1(r.From) == pinset.V1(r.CID) {
		return p, pinset.Invalid("%s cannot be a new version of itself, so use the CID of another item", r.From)
	}

	old, err := pn.Find(ctx, r.Means, r.From, r.Owner)
	if err != nil {
		return p, err
	}
	if err := r.By.CheckName(old.Name); err != nil {
		return p, err
	}
	if old.Expired(pn.cfg.Now()) {
		return p, pinset.NotFound("%s has expired", r.From).WithCause(pinset.ErrNotPinned)
	}

	p, err = pn.cluster.NextVersion(ctx, old, r.CID)
	if r.Means == Shared && r.Owner == "" && old.IsPersonal() { // a version would change the person's item
		p = p.AsNewItem(0)
		p.Notes = nil
		p.By = nil
	}
	return p, err
}

// Replace pins a new version, waits for it, and then removes the pin of r.From. That one is hidden, but
// stays until the new pin has its minimum of copies. After an error of the wait, both are pinned.
func (pn *Pinner) Replace(ctx context.Context, r Request, goal Goal) (Result, error) {
	owner, err := pn.ownerToRemove(ctx, r.Means, r.From, r.Owner)
	if err != nil {
		return Result{}, err
	}
	done, err := pn.Pin(ctx, r)
	if err != nil {
		return done, err
	}
	if err := pn.Wait(ctx, done, goal, nil); err != nil {
		return done, err
	}

	// The limit on mass removal does not apply, because the number of items stays the same.
	removal := pinset.Removal{CID: r.From, Owner: owner, Force: true, ReplacedBy: r.CID, Replaced: done.Change}
	if _, _, err := pn.cluster.Unpin(ctx, removal); pinset.KindOf(err) != pinset.KindNotFound {
		return done, err
	}
	return done, nil
}

// Remove removes a pin and returns it; see Cluster.Unpin. The error is KindForbidden if the caller's
// token may not change the pin, and KindNotFound if there is none. It wraps pinset.ErrPersonal if only
// a person's item has the CID.
func (pn *Pinner) Remove(ctx context.Context, by api.Caller, means Means, r pinset.Removal) (p pinset.Pin, change pinset.ChangeID, err error) {
	if r.Owner, err = pn.ownerToRemove(ctx, means, r.CID, r.Owner); err != nil {
		return p, change, err
	}
	if p, err = pn.cluster.PinOrTarget(ctx, r.CID, r.Owner); err != nil {
		return p, change, err
	}
	if r.OnlyDirect && p.Mode == pinset.Recursive {
		return p, change, pinset.Errorf(pinset.KindConflict, "%s is pinned recursively", r.CID).WithCause(pinset.ErrRecursive)
	}
	if err := by.CheckName(p.Name); err != nil {
		return p, change, err
	}
	return pn.cluster.Unpin(api.WithCaller(ctx, by), r)
}

// Revoke takes back a pin whose data exceeds its owner's quota. If the pin was direct before
// it asked for that data, it becomes direct again.
func (pn *Pinner) Revoke(ctx context.Context, k cid.Cid, owner string, wasDirect bool) error {
	owner, err := pn.ownerToRemove(ctx, Shared, k, owner)
	if err != nil {
		return err
	}
	if wasDirect {
		return pn.cluster.MakeDirect(ctx, k, owner)
	}
	_, _, err = pn.cluster.Unpin(ctx, pinset.Removal{CID: k, Owner: owner, Force: true})
	return err
}
