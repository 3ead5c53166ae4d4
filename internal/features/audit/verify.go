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
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// Document returns a signed receipt with a readable summary of its content. own is the
// state of this peer, or nil.
func Document(c identity.ClusterID, signed []byte, own *identity.Authority) (SignedReceipt, error) {
	v, err := verify(c, signed, trust{own: own})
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
// or nil. It only counts if it belongs to the cluster of the receipt. steward is who must have
// signed the list of members. If it is "", that is the steward in own.
func Verify(doc SignedReceipt, own *identity.Authority, steward peer.ID) (ReceiptCheck, error) {
	check := verify
	if doc.Kind() == "report" {
		check = verifyReport
	} else if doc.Format != ReceiptFormat {
		return ReceiptCheck{}, pinset.Invalid("format %q: want %s or %s", doc.Format, ReceiptFormat, ReportFormat).WithHint("if a newer version has made this receipt, update pinfold")
	}

	id, err := identity.ParseClusterID(doc.Claims.Cluster)
	if err != nil {
		return ReceiptCheck{}, pinset.Invalid("%v", err)
	}

	v, err := check(id, doc.Signed, trust{own, steward})
	if doc.Format == ReportFormat && v.claims.Report != nil {
		for i := range v.claims.Report.Items {
			v.claims.Report.Items[i].Older = false
			v.claims.Report.Items[i].Further = false
		}
	}
	out := ReceiptCheck{Claims: v.claims, Faults: v.faults, Notes: v.notes}
	if err != nil {
		out.Faults = append(out.Faults, err.Error())
	} else if !sameJSON(doc.Claims, v.claims) {
		out.Faults = append(out.Faults, doc.ChangedFault())
	}

	if len(out.Faults) == 0 {
		out.Valid = v.unconfirmed == nil
		out.ValidIfSteward = v.unconfirmed
	}
	return out, nil
}

func sameJSON(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// trust is what a verifier knows from other sources than the receipt. A receipt cannot prove who
// the steward is, because a former steward can sign one in which it still has the role.
type trust struct {
	own     *identity.Authority // state of this peer, or nil
	steward peer.ID             // steward that the user has named, or ""
}

type verification struct {
	Receipt
	founding  *identity.Founding
	authority *identity.Authority
	view      *allocation.View
	claims    ReceiptClaims
	faults    []string
	notes     []string

	unconfirmed *Signer // who has signed the members, if the verifier does not know the steward
}

func (v *verification) fault(format string, args ...any) {
	v.faults = append(v.faults, fmt.Sprintf(format, args...))
}

func (v *verification) note(format string, args ...any) {
	v.notes = append(v.notes, fmt.Sprintf(format, args...))
}

func verify(c identity.ClusterID, signed []byte, known trust) (*verification, error) {
	v := &verification{}
	r, issuer, f, err := OpenReceipt(c, signed)
	if err != nil {
		return v, err
	}
	v.Receipt = r
	v.founding = f
	v.checkIssuer(issuer, known)
	v.checkPins()
	v.checkHolders()
	return v, nil
}

// checkIssuer checks who the members are, and that the issuer is one of them.
func (v *verification) checkIssuer(issuer peer.ID, known trust) {
	v.claims = ReceiptClaims{
		Cluster: string(v.founding.ID()), Name: v.founding.Name(), At: time.Unix(v.At, 0).UTC(), Issuer: issuer, Membership: hex.EncodeToString(v.View[:]),
	}
	if v.CID.Defined() {
		v.claims.CID = v.CID.String()
	}

	v.checkMembership()
	v.checkMemberList(issuer, known)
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

// checkMemberList checks that all members in the receipt belong to the cluster.
func (v *verification) checkMemberList(issuer peer.ID, known trust) {
	if known.own != nil && known.own.Founding().ID() != v.founding.ID() {
		known.own = nil
	}

	switch {
	case v.Steward != nil:
		v.checkSteward(known)
	case known.own != nil:
		v.compareMembers(issuer, known.own)
	default:
		v.fault("only a member of the cluster can verify this receipt, because the steward has not signed the list of members")
	}
}

// checkSteward checks that the list of members is signed, and by the steward.
func (v *verification) checkSteward(known trust) {
	s, err := copies.OpenStatusReport(v.founding.ID(), v.Steward)
	if err != nil {
		v.fault("the steward's status report: %v", err)
		return
	}
	if s.View != v.View {
		v.fault("the list of members in the receipt is not the one that the steward signed")
		return
	}

	record, _ := v.authority.Member(s.Author)
	signer := Signer{ID: s.Author, Name: cmp.Or(record.Name, "a former member")}
	steward := known.steward
	if steward == "" && known.own != nil {
		steward = known.own.Steward()
	}

	switch {
	case steward == "":
		v.unconfirmed = &signer
	case steward == signer.ID:
	case known.steward == "" && slices.Contains(known.own.Succession(), signer.ID):
		v.fault("the list of members is signed by %s, who is no longer the steward. If you still trust that key, name it with --steward", signer)
	default:
		v.fault("the list of members is signed by %s, and not by the steward %s", signer, steward)
	}
	v.note("%s confirmed these members on %s", signer.Name, s.At.Format(time.RFC3339))
}

// compareMembers checks a list of members that no steward has signed against this peer's state.
func (v *verification) compareMembers(issuer peer.ID, own *identity.Authority) {
	for _, m := range v.authority.Members() {
		if !own.EverMember(m.Peer) {
			v.fault("%s (%s) was never a member, as far as this computer knows", m.Name, m.Peer)
			return
		}
	}
	if !own.IsEntitled(issuer) {
		v.fault("the issuer %s is evicted or has lost its place, and the steward has not signed the list of members", issuer)
		return
	}
	v.note("this computer belongs to the cluster, and has checked the list of members itself")
}

func (v *verification) checkPins() {
	if len(v.Pins) == 0 {
		v.fault("the receipt contains no item")
	}
	last := ""
	for _, p := range v.Pins {
		key := p.Pin.Key()
		if key <= last {
			v.fault("the items in the receipt are not sorted")
		}
		last = key
		if !pinset.V1(p.Pin.CID).Equals(pinset.V1(v.CID)) {
			v.fault("the receipt contains an item of another CID, %s", p.Pin.CID)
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

		latest := v.openStatusReport(m, "latest", h.Latest, h.Except)
		first := latest
		if h.First != nil {
			first = v.openStatusReport(m, "first", h.First, h.Except)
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
func (v *verification) openStatusReport(m identity.Record, which string, raw, exceptions []byte) *copies.StatusReport {
	s, err := copies.OpenStatusReport(v.founding.ID(), raw)
	if err == nil && !s.Except.IsKnown() {
		s.Except, err = s.Except.Rebuild(copies.Exceptions{}, exceptions)
	}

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
