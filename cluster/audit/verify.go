package audit

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster/internal/copies"
	"github.com/pinfold/pinfold/cluster/internal/membership"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Document returns a signed receipt with a readable summary of its content. own is the
// state of this peer, or nil.
func Document(c identity.ClusterID, signed []byte, own *identity.Authority) (SignedReceipt, error) {
	v, err := verify(c, signed, own)
	return v.document(ReceiptFormat, signed, err)
}

// document takes the error of the verification, and adds its first fault.
func (v *verification) document(format string, signed []byte, err error) (SignedReceipt, error) {
	if err == nil && len(v.faults) > 0 {
		err = pinset.Errorf(pinset.KindConflict, "%s", v.faults[0])
	}
	return SignedReceipt{Format: format, Claims: v.claims, Signed: signed}, err
}

// Verify returns the claims of a receipt or report, and its faults. own is the state of this peer,
// or nil. It only counts if it belongs to the cluster of the receipt.
func Verify(doc SignedReceipt, own *identity.Authority) (ReceiptCheck, error) {
	check := verify
	if doc.Format == ReportFormat {
		check = verifyReport
	} else if doc.Format != ReceiptFormat {
		return ReceiptCheck{}, pinset.Invalid("format %q: want %s or %s", doc.Format, ReceiptFormat, ReportFormat).WithHint("if a newer version has made this receipt, update pinfold")
	}

	id, err := identity.ParseClusterID(doc.Claims.Cluster)
	if err != nil {
		return ReceiptCheck{}, pinset.Invalid("%v", err)
	}

	v, err := check(id, doc.Signed, own)
	out := ReceiptCheck{Claims: v.claims, Faults: v.faults, Notes: v.notes}
	if err != nil {
		out.Faults = append(out.Faults, err.Error())
	} else if !sameJSON(doc.Claims, v.claims) {
		out.Faults = append(out.Faults, doc.ChangedFault())
	}

	out.Valid = len(out.Faults) == 0
	return out, nil
}

func sameJSON(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

type verification struct {
	Receipt
	founding  *identity.Founding
	authority *identity.Authority
	view      *allocation.View
	claims    ReceiptClaims
	faults    []string
	notes     []string
}

func (v *verification) fault(format string, args ...any) {
	v.faults = append(v.faults, fmt.Sprintf(format, args...))
}

func (v *verification) note(format string, args ...any) {
	v.notes = append(v.notes, fmt.Sprintf(format, args...))
}

func verify(c identity.ClusterID, signed []byte, own *identity.Authority) (*verification, error) {
	v := &verification{}
	r, issuer, f, err := OpenReceipt(c, signed)
	if err != nil {
		return v, err
	}
	v.Receipt, v.founding = r, f
	v.checkIssuer(issuer, own)
	v.checkPins()
	v.checkHolders()
	return v, nil
}

// checkIssuer checks who the members are, and that the issuer is one of them.
func (v *verification) checkIssuer(issuer peer.ID, own *identity.Authority) {
	v.claims = ReceiptClaims{
		Cluster: string(v.founding.ID()), Name: v.founding.Name(), At: time.Unix(v.At, 0).UTC(), Issuer: issuer, Membership: hex.EncodeToString(v.View[:]),
	}
	if v.CID.Defined() {
		v.claims.CID = v.CID.String()
	}

	v.checkMembership()
	v.checkMemberList(own)
	if m, ok := v.authority.Member(issuer); ok {
		v.claims.IssuerName = m.Name
	} else {
		v.fault("the issuer %s is not a member", issuer)
	}
}

func (v *verification) checkMembership() {
	entries := slices.Clone(v.Evidence)
	for i, e := range entries {
		id, isRecord := strings.CutPrefix(e.Key, identity.MemberPrefix)
		if !isRecord {
			continue
		}
		r, err := identity.OpenRecord(v.founding.ID(), e.Value)
		if err != nil || r.Peer.String() != id {
			v.fault("the record of member %s: %v", id, cmp.Or(err, identity.ErrForged))
		}
		entries[i].Author = r.Peer
	}

	v.authority = identity.FromEvidence(v.founding, entries)
	same := func(x, y identity.Entry) bool { return x.Key == y.Key && bytes.Equal(x.Value, y.Value) }
	if !slices.IsSortedFunc(entries, func(x, y identity.Entry) int { return cmp.Compare(x.Key, y.Key) }) ||
		!slices.EqualFunc(v.authority.Evidence(), entries, same) {
		v.fault("the member records in the receipt are not sorted, or some of them are not needed")
	}

	v.view = allocation.NewView(membership.AllocationInput(v.authority))
	v.claims.Members = len(v.authority.Members())
	if v.view.Digest() != v.View {
		v.fault("the member records in the receipt do not match their checksum")
	}
}

// checkMemberList checks that all members in the receipt belong to the cluster. Without
// the cluster's state, only the founder's signature can prove this.
func (v *verification) checkMemberList(own *identity.Authority) {
	if own != nil && own.Founding().ID() == v.founding.ID() {
		members := v.authority.Members()
		i := slices.IndexFunc(members, func(m identity.Record) bool { return !own.EverMember(m.Peer) })
		if i < 0 {
			v.note("this peer belongs to the cluster, and has checked the list of members itself")
			return
		}
		if v.Founder == nil { // otherwise the founder decides, because this peer's state can be out of date
			v.fault("%s (%s) was never a member, as far as this peer knows", members[i].Name, members[i].Peer)
			return
		}
	}
	if v.Founder == nil {
		v.fault("only a member of the cluster can verify this receipt, because the founder has not signed the list of members")
		return
	}

	s, err := copies.OpenStatusReport(v.founding.ID(), v.Founder)
	switch {
	case err != nil:
		v.fault("the founder's status report: %v", err)
	case s.Author != v.founding.Founder():
		v.fault("the founder's status report is signed by %s", s.Author)
	case s.View != v.View:
		v.fault("the list of members in the receipt is not the one that the founder signed")
	default:
		v.note("the founder confirmed these members on %s", s.At.Format(time.RFC3339))
	}
}

func (v *verification) checkPins() {
	if len(v.Pins) == 0 {
		v.fault("the receipt contains no pin")
	}
	last := ""
	for _, p := range v.Pins {
		key := p.Pin.Key()
		if key <= last {
			v.fault("the pins in the receipt are not sorted")
		}
		last = key
		if !pinset.V1(p.Pin.CID).Equals(pinset.V1(v.CID)) {
			v.fault("the receipt contains a pin of another CID, %s", p.Pin.CID)
		}
		v.claims.Needed = max(v.claims.Needed, v.view.Allocate(allocation.ItemOf(p.Pin, v.Size)).Required)
		v.claims.Pins = append(v.claims.Pins, ReceiptPin{Owner: p.Pin.Owner, Name: p.Pin.Name, Mode: p.Pin.Mode.String(), Author: p.By.Author, Seq: p.By.Seq})
	}
	v.note("each holder has signed that it has the data, and the issuer has signed that the CID is pinned")
}

func (v *verification) checkHolders() {
	if len(v.Holders) == 0 {
		v.fault("no member has reported that it holds the CID")
	}
	var last peer.ID
	for _, h := range v.Holders {
		if h.Holder <= last {
			v.fault("the holders in the receipt are not sorted")
		}
		last = h.Holder
		m, ok := v.authority.Member(h.Holder)
		if !ok {
			v.fault("the holder %s is not a member", h.Holder)
			continue
		}

		latest := v.openStatusReport(m, "latest", h.Latest)
		first := latest
		if h.First != nil {
			first = v.openStatusReport(m, "first", h.First)
		}
		if latest == nil || first == nil {
			continue
		}
		if first.Seq > latest.Seq || h.First != nil && first.Seq == latest.Seq {
			v.fault("%s: the first status report must be older than the latest one", m.Name)
			continue
		}
		v.claims.Holders = append(v.claims.Holders, Holder{Peer: h.Holder, Name: m.Name, Since: first.At, LastReport: latest.At, StatusReport: latest.Seq})
	}
}

// openStatusReport returns a member's status report if it shows that the member holds the
// CID. Otherwise, it records a fault and returns nil.
func (v *verification) openStatusReport(m identity.Record, which string, raw []byte) *copies.StatusReport {
	s, err := copies.OpenStatusReport(v.founding.ID(), raw)
	switch {
	case err != nil:
		v.fault("%s: the %s status report: %v", m.Name, which, err)
	case s.Author != m.Peer:
		v.fault("%s: the %s status report is signed by %s", m.Name, which, s.Author)
	default:
		why := v.whyNotCovered(byNumber{}, v.view, s)
		if why == "" {
			return s
		}
		v.fault("%s: the %s status report does not show that this member holds the CID: %s", m.Name, which, why)
	}
	return nil
}

// byNumber takes the place of the log for somebody who only has a receipt. The issuer has
// checked that the numbers in the reports stand for the changes in the receipt.
type byNumber struct{}

func (byNumber) KnownUpTo(v pinset.Vector, author peer.ID) uint64 { return v[author].Seq }
