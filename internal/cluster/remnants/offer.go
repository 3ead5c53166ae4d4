package remnants

import (
	"context"
	"errors"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Node is this peer's IPFS node.
type Node interface {
	remnant.Node
	ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error
}

// Prepare implements tracker.Remnants.
func (ct *Controller) Prepare(ctx context.Context, item cid.Cid) (remnant.Found, error) {
	s, err := ct.cfg.Copies(ctx, item)
	if err != nil {
		return remnant.Found{}, err
	}
	wasRemoved := len(s.Pins) == 0 // during the fetch, so the remnant is for the trash
	if !ct.needsRemnant(s) && !wasRemoved {
		return remnant.Found{}, pinset.NotFound("%s needs no remnant", item)
	}

	found, err := remnant.Find(ctx, ct.cfg.Node, item)
	if err == nil {
		ct.prepared.Add(pinset.V1(item), offerFor(item, found))
	}
	isHeld := slices.ContainsFunc(ct.cfg.Tracker.Remnants(item), func(r tracker.Remnant) bool { return r.CID == found.Root })
	if err != nil || isHeld {
		return found, err
	}

	return found, ct.cfg.Node.ImportBlocks(ctx, batch.Of(found.Blocks...), ipfsclient.ImportOptions{NotUpload: true})
}

// offerRequest asks a writer to pin the remnant of a member who may not write.
const offerRequest ask.Kind[offer, ask.None] = "remnant"

// maxOffered limits the remnants of one item. Once the pinset has that many, a writer refuses further offers.
const maxOffered = 16

// offer describes a remnant.
type offer struct {
	Item cid.Cid     `cbor:"item"`
	CID  cid.Cid     `cbor:"c"`
	Size uint64      `cbor:"size"`
	Kept pinset.Kept `cbor:"kept"`
}

func offerOf(item cid.Cid, p pinset.Pin) offer {
	return offer{Item: item, CID: p.CID, Size: p.Size, Kept: p.Kept()}
}

func offerFor(item cid.Cid, found remnant.Found) offer {
	return offer{Item: pinset.V1(item), CID: found.Root, Size: found.Bytes, Kept: found.Kept}
}

// Check returns an error if a CID is missing.
func (o offer) Check() error {
	if !o.Item.Defined() || !o.CID.Defined() {
		return errors.New("a CID is missing")
	}
	return nil
}

// sendOffer asks the connected writers, until one has pinned a remnant.
func (ct *Controller) sendOffer(ctx context.Context, o offer) error {
	var failed error = pinset.Errorf(pinset.KindUnavailable, "no member who may write is online")
	for id := range ct.members.Connected() {
		if !ct.members.Authority().CanWrite(id) {
			continue
		}
		if _, failed = ct.members.AskSlow(ctx, id, offerRequest, o); failed == nil {
			break
		}
	}
	return failed
}

// answerOffer pins a member's remnant. It first checks that the remnant links only to blocks of
// the item, because the member could otherwise pin anything. It also corrects the size and the count.
func (ct *Controller) answerOffer(ctx context.Context, from peer.ID, o offer) (ask.None, error) {
	o.Item = pinset.V1(o.Item)
	o.CID = pinset.V1(o.CID)
	if err := ct.members.CheckWriter(); err != nil {
		return ask.None{}, err
	}

	f, err := ct.familyOf(ctx, o.Item)
	switch {
	case err != nil || !ct.needsRemnant(f.item) || f.lists(o.CID):
		return ask.None{}, err
	case !ct.members.Reports().View().Has(from):
		return ask.None{}, pinset.Errorf(pinset.KindForbidden, "only members who hold items can offer remnants")
	case len(f.listed) >= maxOffered:
		return ask.None{}, pinset.Errorf(pinset.KindRefused, "%s has too many remnants", o.Item)
	}

	checked, err := remnant.Check(ctx, ct.block, o.CID, o.Item, remnant.Figures{Bytes: o.Size, Kept: o.Kept})
	if err != nil {
		return ask.None{}, err
	}
	o.Size = checked.Bytes
	o.Kept = checked.Kept
	return ask.None{}, ct.pin(ctx, o)
}
