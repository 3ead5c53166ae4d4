package audit

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const inventoryKind = "inventory"

// inventoryRequest returns the member's signed inventory of some CIDs.
const inventoryRequest ask.Kind[ask.Items, []byte] = "inventory"

// inventory is a member's word about a list of CIDs: which of them it holds, when it last read
// them, and which were damaged. Times are Unix seconds, and 0 means never.
type inventory struct {
	At     uint64        `cbor:"at"`
	List   [32]byte      `cbor:"list"` // digest of the list
	Node   peer.ID       `cbor:"node,omitempty"`
	Held   []heldCopy    `cbor:"held,omitempty"` // sorted by Index
	Damage []damagedCopy `cbor:"damage,omitempty"`
}

type heldCopy struct {
	_           struct{} `cbor:",toarray"`
	Index       uint32   // position of the CID in the list
	Direct      bool     // whether the member has only the root block
	Since, Read uint64
}

type damagedCopy struct {
	_               struct{} `cbor:",toarray"`
	Index           uint32
	Found, Repaired uint64
}

func digestOf(list []cid.Cid) [32]byte {
	var all []byte
	for _, k := range list {
		all = append(all, k.Bytes()...)
	}
	return sha256.Sum256(all)
}

// signInventory answers inventoryRequest.
func (au *Auditor) signInventory(ctx context.Context, _ peer.ID, list ask.Items) ([]byte, error) {
	node := au.cfg.OwnNode(ctx)
	if node.Peer == "" && node.Error != "" { // its copies could be those of another member
		return nil, pinset.Errorf(pinset.KindUnavailable, "the IPFS node does not answer: %s", node.Error)
	}

	inv := inventory{At: toUnix(au.cfg.Clock.Now()), List: digestOf(list.CIDs), Node: node.Peer}
	conditions, err := au.conditionsOf(ctx, list.CIDs)
	if err != nil {
		return nil, err
	}

	for i, c := range conditions {
		if c.Held {
			inv.Held = append(inv.Held, heldCopy{Index: uint32(i), Direct: c.Mode == pinset.Direct, Since: toUnix(c.Since), Read: toUnix(c.LastRead)})
		}
		for _, d := range c.Incidents {
			inv.Damage = append(inv.Damage, damagedCopy{Index: uint32(i), Found: toUnix(d.Found), Repaired: toUnix(d.Repaired)})
		}
	}

	payload, err := cbor.Marshal(inv)
	if err != nil {
		return nil, err
	}
	return identity.Seal(au.cfg.Key, inventoryKind, au.state.Authority().Founding().ID(), payload)
}

// conditionsOf looks at several copies at a time, because each look reads from the disk.
func (au *Auditor) conditionsOf(ctx context.Context, cids []cid.Cid) ([]repair.Condition, error) {
	const parallel = 8
	conditions := make([]repair.Condition, len(cids))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	for i, k := range cids {
		g.Go(func() (err error) {
			conditions[i], err = au.cfg.Condition(ctx, k)
			return err
		})
	}
	return conditions, g.Wait()
}

// openInventory decodes an inventory, and checks that the member has signed it for this list.
func openInventory(c identity.ClusterID, member peer.ID, list []cid.Cid, raw []byte) (inv inventory, err error) {
	author, payload, err := identity.Unseal(inventoryKind, c, raw)
	if err == nil {
		err = cbor.Unmarshal(payload, &inv)
	}

	switch {
	case err != nil:
		return inv, err
	case author != member:
		return inv, fmt.Errorf("it is signed by %s", author)
	case inv.List != digestOf(list):
		return inv, fmt.Errorf("it is about other data")
	case !inv.isValid(len(list)):
		return inv, fmt.Errorf("a position or an ID in it is invalid")
	}
	return inv, nil
}

func (inv inventory) isValid(listed int) bool {
	next := uint32(0)
	for _, h := range inv.Held {
		if h.Index < next || h.Index >= uint32(listed) {
			return false
		}
		next = h.Index + 1
	}

	for _, d := range inv.Damage {
		if d.Index >= uint32(listed) {
			return false
		}
	}

	_, err := peer.IDFromBytes([]byte(inv.Node))
	return inv.Node == "" || err == nil
}

func toUnix(t time.Time) uint64 { return uint64(max(t.Unix(), 0)) }

// fromUnix returns the zero time for 0, and for times that JSON cannot hold.
func fromUnix(s uint64) time.Time {
	if s == 0 || s > maxUnix {
		return time.Time{}
	}
	return time.Unix(int64(s), 0).UTC()
}
