package audit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const (
	receiptKind     = "receipt"
	receiptVersion  = 1
	maxReceiptBytes = 16 << 20
	maxUnix         = 253402300799 // last second of the year 9999, because JSON does not support later times
)

// Receipt shows which members hold a CID. Anybody who knows the steward's ID can verify it
// without a network, without the cluster's secret, and without trusting the member that issued
// it. For this purpose, a receipt contains:
//
//   - the founding record, whose hash is the cluster id
//   - the signed records of all members, and the steward's latest status report, which
//     confirms this membership
//   - the pins of the CID, because the pins and the membership determine which members
//     should hold the CID
//   - the signed status reports of the holders, which show that they do hold it
//
// Only the issuer confirms that the pins exist. The signed change that added them would
// prove it, but may contain other pins, which a receipt must not reveal.
type Receipt struct {
	Version  uint64                `cbor:"v"`
	At       int64                 `cbor:"at"` // time at which the receipt was issued, in Unix seconds
	CID      cid.Cid               `cbor:"cid"`
	Founding []byte                `cbor:"founding"`
	View     [32]byte              `cbor:"view"`           // digest of the list of members for which the receipt was issued
	Evidence []identity.Entry      `cbor:"evidence"`       // signed records of the members, their roles and the policy, sorted by key
	Pins     []SignedPin           `cbor:"pins"`           // pins of the CID, sorted by key
	Size     uint64                `cbor:"size,omitempty"` // size of the DAG in bytes, as published by members, 0 if unknown
	SizeBy   Change                `cbor:"sizeby,omitzero"`
	PolicyBy Change                `cbor:"policyby,omitzero"` // change that set the policy, zero if the policy has not changed since the founding
	Steward  []byte                `cbor:"steward,omitempty"` // steward's latest status report, nil if the steward is away and has not signed these members
	Holders  []HolderStatusReports `cbor:"holders"`
}

// SignedPin is a pin together with the change that added it.
type SignedPin struct {
	Pin   pinset.Pin `cbor:"-"`
	Key   string     `cbor:"k"`
	Value []byte     `cbor:"v"`
	By    Change     `cbor:"by"`
}

// Change identifies a change of the replicated state.
type Change struct {
	Author peer.ID `cbor:"a"`
	Seq    uint64  `cbor:"s"`
}

// HolderStatusReports proves that a member holds the CID, and since when.
type HolderStatusReports struct {
	Holder peer.ID `cbor:"p"`
	First  []byte  `cbor:"first,omitempty"` // first report that shows the present copy; nil if it is the latest report
	Latest []byte  `cbor:"last"`
	Except []byte  `cbor:"except,omitempty"` // exceptions of the latest report, if they do not fit into it
}

// Seal signs the receipt with the issuer's key.
func (r Receipt) Seal(k identity.Key, c identity.ClusterID) ([]byte, error) {
	payload, err := cbor.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("sign receipt: %w", err)
	}
	raw, err := identity.Seal(k, receiptKind, c, payload)
	if err == nil && len(raw) > maxReceiptBytes {
		err = pinset.Errorf(pinset.KindRefused, "the receipt would be too large: %s, the limit is %s", pinset.FormatSize(uint64(len(raw))), pinset.FormatSize(maxReceiptBytes))
	}
	return raw, err
}

// OpenReceipt decodes a receipt, and verifies its signature and its founding record.
func OpenReceipt(c identity.ClusterID, raw []byte) (r Receipt, issuer peer.ID, f *identity.Founding, err error) {
	if len(raw) > maxReceiptBytes {
		return r, "", nil, fmt.Errorf("it has %d bytes, the limit is %d", len(raw), maxReceiptBytes)
	}
	issuer, payload, err := identity.Unseal(receiptKind, c, raw)
	if err != nil {
		return r, "", nil, fmt.Errorf("it is not signed as a receipt of this cluster: %w", err)
	}
	if err := cbor.Unmarshal(payload, &r); err != nil {
		return r, issuer, nil, err
	}
	if r.Version != receiptVersion {
		return r, issuer, nil, fmt.Errorf("version %d: %w", r.Version, identity.ErrNewer)
	}
	if f, err = foundingOf(c, r.Founding); err != nil {
		return r, issuer, nil, err
	}
	if r.At < 0 || r.At > maxUnix || !r.CID.Defined() {
		return r, issuer, f, fmt.Errorf("the time (%d) or the CID (%s) is invalid", r.At, r.CID)
	}

	for i, p := range r.Pins {
		if r.Pins[i].Pin, err = pinset.Check(p.Key, p.Value); err != nil {
			return r, issuer, f, fmt.Errorf("pin %s: %w", p.Key, err)
		}
	}
	return r, issuer, f, nil
}

// foundingOf decodes the founding record of a cluster.
func foundingOf(c identity.ClusterID, raw []byte) (*identity.Founding, error) {
	f, err := identity.ParseFounding(raw)
	if err == nil && f.ID() != c {
		return nil, fmt.Errorf("its founding record is of cluster %s, not of %s", f.ID(), c)
	}
	return f, err
}

// Issuer creates receipts, which show which members hold a CID, and signs them with the
// key of one member.
type Issuer struct {
	Key      identity.Key
	Founding *identity.Founding
	State    copies.State
	Store    *copies.Store
}

// Issue returns a signed receipt for a CID. The error has KindNotFound if the CID is not
// pinned, and KindUnavailable if no member has reported yet that it holds the CID.
func (i Issuer) Issue(ctx context.Context, k cid.Cid, now time.Time, offline []peer.ID) (SignedReceipt, error) {
	a := i.State.Authority()
	r, err := i.begin(a, offline)
	if err != nil {
		return SignedReceipt{}, err
	}

	r.At = now.Unix()
	r.CID = k
	view := allocation.NewView(membership.AllocationInput(a))
	if err := i.addPins(ctx, &r); err != nil {
		return SignedReceipt{}, err
	}

	var holders []peer.ID
	for _, p := range r.Pins {
		placed := view.Allocate(allocation.ItemOf(p.Pin, r.Size))
		holders = append(holders, placed.Holders...)
	}

	slices.Sort(holders)
	for _, id := range slices.Compact(holders) {
		if err := i.addHolder(ctx, &r, view, id); err != nil {
			return SignedReceipt{}, err
		}
	}

	if len(r.Holders) == 0 {
		return SignedReceipt{}, pinset.Errorf(pinset.KindUnavailable, "no member has reported yet that it holds %s", k).
			WithHint("to see why: %s", pinset.DoStatus.With(k))
	}

	signed, err := r.Seal(i.Key, i.Founding.ID())
	if err != nil {
		return SignedReceipt{}, err
	}
	return Document(i.Founding.ID(), signed, a)
}

// begin returns a receipt with only the proof of who the members are.
func (i Issuer) begin(a *identity.Authority, offline []peer.ID) (Receipt, error) {
	steward := a.Steward()
	view := allocation.NewView(membership.AllocationInput(a))
	r := Receipt{Version: receiptVersion, Founding: i.Founding.Marshal(), View: view.Digest(), Evidence: a.Evidence()}
	if s := i.Store.Latest(steward); s != nil && s.View == r.View {
		r.Steward = i.Store.LatestRaw(steward)
	} else if a.IsMember(steward) && !slices.Contains(offline, steward) {
		return r, pinset.Errorf(pinset.KindUnavailable, "the list of members has changed, and the steward has not signed it yet").
			WithHint("the steward's pinfold does this automatically; try again in a minute")
	}
	return r, nil
}

func (i Issuer) addPins(ctx context.Context, r *Receipt) error {
	pins, err := i.State.PinsOf(ctx, r.CID)
	if err == nil && len(pins) == 0 {
		err = pinset.NotPinned(r.CID)
	}
	if err != nil {
		return err
	}

	changeOf := func(key string) (Change, error) {
		author, seq, err := i.State.Origin(ctx, key)
		return Change{Author: author, Seq: seq}, err
	}
	for _, p := range pins {
		by, err := changeOf(p.Key())
		if err != nil {
			return err
		}
		value, err := p.Encode()
		if err != nil {
			return err
		}
		r.Pins = append(r.Pins, SignedPin{Pin: p, Key: p.Key(), Value: value, By: by})
	}

	if r.PolicyBy, err = changeOf(identity.PolicyKey); err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return err
	}
	if r.Size, err = i.State.Size(ctx, r.CID); err != nil || r.Size == 0 {
		return err
	}

	r.SizeBy, err = changeOf(i.State.SizeOp(r.CID, r.Size).Key)
	return err
}

// addHolder adds the first and the latest status report that show that a member holds the
// CID.
func (i Issuer) addHolder(ctx context.Context, r *Receipt, view *allocation.View, id peer.ID) error {
	latest := i.Store.Latest(id)
	if latest == nil || r.whyNotCovered(i.State, view, latest) != "" {
		return nil
	}

	h := HolderStatusReports{Holder: id, Latest: i.Store.LatestRaw(id)}
	if !latest.Except.FitsInReport() {
		h.Except = latest.Except.Bytes()
	}

	earlier, err := i.Store.Earlier(ctx, id)
	if err != nil {
		return err
	}

	for _, s := range slices.Backward(earlier) {
		if s.Seq >= latest.Seq {
			continue
		}
		canBeVerified := s.Except.FitsInReport() || s.Except.Equal(latest.Except)
		if !canBeVerified || r.whyNotCovered(i.State, view, s.StatusReport) != "" {
			break
		}
		h.First = s.Raw
	}

	r.Holders = append(r.Holders, h)
	return nil
}

// whyNotCovered returns why a report does not show that its author holds the CID, or "".
func (r *Receipt) whyNotCovered(log copies.Log, v *allocation.View, s *copies.StatusReport) string {
	if s.View != r.View {
		return "the members have changed between the status report and the receipt"
	}
	if r.PolicyBy.Author != "" && !s.Knows(log, r.PolicyBy.Author, r.PolicyBy.Seq) {
		return "the status report was made before the policy changed, so it does not count"
	}
	if !s.Except.IsKnown() {
		return "the list of missing items that the status report names is not there"
	}
	if s.Except.Lacks(copies.ItemHash(r.CID)) {
		return "the status report lists the CID as missing"
	}

	why := "the CID is not assigned to this member"
	for _, p := range r.Pins {
		sizeMatters := r.Size >= pinset.LargeDAG && r.Size > p.Pin.Size
		switch {
		case !v.Holds(s.Author, allocation.ItemOf(p.Pin, r.Size)):
		case !s.Knows(log, p.By.Author, p.By.Seq), sizeMatters && !s.Knows(log, r.SizeBy.Author, r.SizeBy.Seq):
			why = "the status report was made before the item changed, so it does not count"
		default:
			return ""
		}
	}
	return why
}
