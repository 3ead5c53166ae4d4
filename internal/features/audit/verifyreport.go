package audit

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// maxInventoryAge keeps an issuer from passing off old inventories as new ones.
const maxInventoryAge = 24 * time.Hour

// verifyReport is like verify, for a report.
func verifyReport(c identity.ClusterID, signed []byte, known trust) (*verification, error) {
	v := &verification{}
	r, issuer, err := openReport(c, signed)
	if err != nil {
		return v, err
	}

	v.Receipt = Receipt{At: int64(r.At), View: r.View, Evidence: r.Evidence, Steward: r.Steward}
	if v.founding, err = foundingOf(c, r.Founding); err != nil {
		return v, err
	}
	if len(r.CID) > 0 {
		if v.CID, err = cid.Cast(r.CID); err != nil {
			return v, err
		}
	}

	v.checkIssuer(issuer, known)
	t := &tally{verification: v, entries: r.Entries.all()}
	if err := t.readAnswers(r.Answers); err != nil {
		return v, err
	}
	if err := t.readItems(r.Items.all()); err != nil {
		return v, err
	}

	sum := sha256.Sum256(signed)
	v.claims.Report = t.summary(hex.EncodeToString(sum[:]))
	v.note("each member that answered has signed what it holds, when it read it, and what was damaged")
	v.note("only the issuer has signed which items and parts exist, who is a guest, and what the other members hold")
	return v, nil
}

func openReport(c identity.ClusterID, raw []byte) (r signedReport, issuer peer.ID, err error) {
	if len(raw) > maxReportBytes {
		return r, "", fmt.Errorf("it has %d bytes, the limit is %d", len(raw), maxReportBytes)
	}
	issuer, payload, err := identity.Unseal(reportKind, c, raw)
	if err != nil {
		return r, "", fmt.Errorf("it is not signed as an audit report of this cluster: %w", err)
	}
	if err := cbor.Unmarshal(payload, &r); err != nil {
		return r, "", err
	}
	if r.Version != reportVersion {
		return r, "", fmt.Errorf("version %d: %w", r.Version, identity.ErrNewer)
	}
	if r.At > maxUnix {
		return r, "", fmt.Errorf("the time (%d) is invalid", r.At)
	}
	return r, issuer, nil
}

// tally computes the figures of a report.
type tally struct {
	*verification
	entries []entry
	members []*witness
	held    [][]holding // for each entry, who holds it
	items   []ReportItem
	first   map[uint32]usage // for each entry, the first item that contains it
}

// witness is a member with what it has signed.
type witness struct {
	ReportMember
	node   peer.ID
	damage []damagedCopy // with positions in tally.entries
}

type holding struct {
	heldCopy
	by *witness
}

type usage struct {
	item   int
	isPart bool
}

func (t *tally) readAnswers(answers []answer) error {
	t.held = make([][]holding, len(t.entries))
	if len(answers) != t.claims.Members {
		return fmt.Errorf("it lists %d of %d members", len(answers), t.claims.Members)
	}

	lists := listsOf(t.entries)
	for i, a := range answers {
		m, isMember := t.authority.Member(a.Member)
		if !isMember || i > 0 && a.Member <= answers[i-1].Member {
			return fmt.Errorf("%s is not a member, or the members are not sorted", a.Member)
		}
		w := &witness{node: m.IPFSPeer}
		w.Peer = m.Peer
		w.Name = m.Name
		if err := t.readAnswer(w, a, lists); err != nil {
			return fmt.Errorf("the inventory of %s: %w", m.Name, err)
		}
		t.members = append(t.members, w)
	}

	slices.SortStableFunc(t.members, func(a, b *witness) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

func (t *tally) readAnswer(w *witness, a answer, lists [][]cid.Cid) error {
	failed, reported := a.Failed.all(), a.Reported.all()
	if !t.arePositions(failed) || !t.arePositions(reported) {
		return errors.New("a position is invalid")
	}
	if len(a.Inventories) == 0 {
		w.Standing = Silent
		w.Signed = fromUnix(a.ReportedAt)
		for _, i := range reported {
			t.addHolding(w, heldCopy{Index: i})
		}
		return nil
	}
	if len(a.Inventories) != len(lists) {
		return errors.New("it is incomplete")
	}

	w.Standing = Counted
	if a.Guest {
		w.Standing = Guest
	}

	for i, raw := range a.Inventories {
		inv, err := openInventory(t.founding.ID(), w.Peer, lists[i], raw)
		if err != nil {
			return err
		}
		t.readInventory(w, inv, uint32(i*listLength), failed)
	}
	return nil
}

// readInventory adds an inventory whose list begins at the given position.
func (t *tally) readInventory(w *witness, inv inventory, offset uint32, failed []uint32) {
	w.node = cmp.Or(inv.Node, w.node)
	w.Signed = fromUnix(inv.At)
	if w.Signed.Sub(t.claims.At).Abs() > maxInventoryAge {
		w.Standing = Stale
	}

	for _, h := range inv.Held {
		h.Index += offset
		if _, hasFailed := slices.BinarySearch(failed, h.Index); !hasFailed {
			t.addHolding(w, h)
		}
	}

	for _, d := range inv.Damage {
		d.Index += offset
		w.damage = append(w.damage, d)
	}
}

func (t *tally) addHolding(w *witness, h heldCopy) {
	t.held[h.Index] = append(t.held[h.Index], holding{h, w})
	w.add(h, t.entries[h.Index].Size)
}

// add adds a copy to a share. One copy that was never read makes the whole share unread.
func (s *Share) add(h heldCopy, size uint64) {
	if since := fromUnix(h.Since); since.After(s.Since) {
		s.Since = since
	}
	if read := fromUnix(h.Read); s.Copies == 0 || read.Before(s.LastRead) {
		s.LastRead = read
	}
	s.Copies++
	if !h.Direct {
		s.Bytes += size
	}
}

// arePositions reports whether a list is sorted, and has only different positions of entries.
func (t *tally) arePositions(list []uint32) bool {
	for i, p := range list {
		if uint64(p) >= uint64(len(t.entries)) || i > 0 && p <= list[i-1] {
			return false
		}
	}
	return true
}

func (t *tally) readItems(items []itemEntry) error {
	if t.CID.Defined() && len(items) == 0 {
		return errors.New("it contains no item")
	}
	t.first = map[uint32]usage{}
	var pins []pinset.Pin
	for _, it := range items {
		p, err := pinset.Check(it.Key, it.Value)
		if err != nil {
			return fmt.Errorf("pin %s: %w", it.Key, err)
		}

		parts := it.Parts.all()
		if !t.arePositions([]uint32{it.Root}) || !t.arePositions(parts) {
			return fmt.Errorf("pin %s: a position is invalid", it.Key)
		}

		isOther := func(k cid.Cid) bool { return !pinset.V1(k).Equals(pinset.V1(p.CID)) }
		if isOther(t.entries[it.Root].CID) || t.CID.Defined() && isOther(t.CID) {
			return fmt.Errorf("pin %s: it is of another CID", it.Key)
		}

		t.noteUse(it.Root, false)
		for _, i := range parts {
			t.noteUse(i, true)
		}

		pins = append(pins, p)
		t.items = append(t.items, t.item(p, it.Root, parts))
		if t.CID.Defined() {
			t.claims.Pins = append(t.claims.Pins, ReceiptPin{Owner: p.Owner, Name: p.Name, Mode: p.Mode.String(), Author: it.By.Author, Seq: it.By.Seq})
		}
	}

	older := map[string]bool{}
	for _, item := range pinset.GroupItems(pins) {
		for _, v := range item.Versions {
			older[v.Key()] = v.Key() != item.Newest().Key()
		}
	}
	counter := pinset.Counter{}
	for i, p := range pins {
		t.items[i].Older = older[p.Key()]
		t.items[i].Further = !t.items[i].Older && !counter.IsNew(pinset.Item{Versions: []pinset.Pin{p}})
	}
	return nil
}

func (t *tally) noteUse(position uint32, isPart bool) {
	if _, used := t.first[position]; !used {
		t.first[position] = usage{len(t.items), isPart}
	}
}

// item counts the copies of a pin. A split pin can also have whole copies, from before it was split.
func (t *tally) item(p pinset.Pin, root uint32, parts []uint32) ReportItem {
	size := t.entries[root].Size
	it := ReportItem{
		CID: p.CID.String(), Name: p.Title(), Owner: p.Owner, Added: fromUnix(toUnix(p.Created)), Direct: p.Mode == pinset.Direct,
		Size: size, Split: p.Split, Parts: len(parts), Raid: p.Raid, Needed: copies.Assign(t.view, []pinset.Pin{p}, size).Needed,
	}
	if p.Raid != 0 {
		it.Needed = p.Raid.Parity() + 1
	}

	shares := map[*witness]*Share{}
	it.Copies = copies.CountWhole(t.holders(root, p.Mode, shares)).Copies
	var all []copies.Part
	for _, i := range parts {
		e := t.entries[i]
		pin := pinset.Pin{CID: e.CID, Size: e.Size, PlacementKey: e.PlacementKey, Shard: e.Shard}
		all = append(all, copies.Part{Pin: pin, Holders: t.holders(i, pinset.Recursive, shares)})
	}

	it.Copies = max(it.Copies, copies.CountSplit(p, all).Copies)
	it.MayLose = max(0, it.Copies-1)
	for _, w := range t.members {
		if s := shares[w]; s != nil {
			it.Holders = append(it.Holders, *s)
		}
	}
	return it
}

// holders returns the members whose copies of an entry count, and adds all copies to shares.
func (t *tally) holders(position uint32, mode pinset.Mode, shares map[*witness]*Share) (counted []copies.Holder) {
	for _, h := range t.held[position] {
		if h.Direct && mode != pinset.Direct {
			continue
		}
		if shares[h.by] == nil {
			shares[h.by] = &Share{Peer: h.by.Peer, Name: h.by.Name, Standing: h.by.Standing}
		}
		shares[h.by].add(h.heldCopy, t.entries[position].Size)
		if h.by.Standing == Counted {
			counted = append(counted, copies.Holder{Member: h.by.Peer, Node: h.by.node})
		}
	}
	return counted
}

func (t *tally) summary(fingerprint string) *Report {
	r := &Report{Fingerprint: fingerprint, Members: t.memberRows(), Damage: t.damageRows(), Items: t.items}
	slices.SortStableFunc(r.Items, func(a, b ReportItem) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Added.Compare(b.Added)) })
	for i, it := range r.Items {
		if i == 0 || it.MayLose < r.MayLose {
			r.MayLose = it.MayLose
		}
		if it.Copies == 0 {
			r.Unproven++
		}
	}

	if t.CID.Defined() {
		t.fillReceipt()
	}
	return r
}

// fillReceipt sets the claims that programs expect in the receipt of a CID. The holders of a split
// pin have only some of its parts.
func (t *tally) fillReceipt() {
	for _, it := range t.items {
		t.claims.Needed = max(t.claims.Needed, it.Needed)
	}
	for _, w := range t.members {
		if w.Copies > 0 && w.Standing == Counted {
			t.claims.Holders = append(t.claims.Holders, Holder{Peer: w.Peer, Name: w.Name, Since: w.Since, LastReport: w.Signed})
		}
	}
}

func (t *tally) memberRows() (rows []ReportMember) {
	firstUser := map[peer.ID]string{}
	for _, w := range t.members {
		if w.node != "" && w.Standing == Counted {
			w.SameNodeAs = firstUser[w.node]
			firstUser[w.node] = cmp.Or(w.SameNodeAs, w.Name)
		}
		rows = append(rows, w.ReportMember)
	}
	return rows
}

func (t *tally) damageRows() (rows []ReportDamage) {
	for _, w := range t.members {
		for _, d := range w.damage {
			use, used := t.first[d.Index]
			if !used {
				continue
			}
			it := t.items[use.item]
			row := ReportDamage{Peer: w.Peer, Name: w.Name, CID: it.CID, Item: it.Name, Found: fromUnix(d.Found), Repaired: fromUnix(d.Repaired)}
			if use.isPart {
				row.Part = t.entries[d.Index].CID.String()
			}
			rows = append(rows, row)
		}
	}

	slices.SortStableFunc(rows, func(a, b ReportDamage) int { return a.Found.Compare(b.Found) })
	return rows
}
