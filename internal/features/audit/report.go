package audit

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const (
	reportKind    = "audit-report"
	reportVersion = 1
	listLength    = 256 // number of CIDs in each inventory but the last

	maxReportItems   = 100_000
	maxReportEntries = 2_000_000
	maxReportBytes   = 256 << 20
)

// signedReport is the signed content of a report. It has only facts. Whoever checks it computes
// all figures from them.
//
// The issuer lists the CIDs, and each member signs which of them it holds. So an issuer can leave
// copies out, but cannot invent one.
type signedReport struct {
	Version  uint64              `cbor:"v"`
	At       uint64              `cbor:"at"`
	CID      []byte              `cbor:"cid,omitempty"` // nil for the whole cluster
	Founding []byte              `cbor:"founding"`
	View     [32]byte            `cbor:"view"`
	Evidence []identity.Entry    `cbor:"evidence"`
	Steward  []byte              `cbor:"steward,omitempty"`
	Entries  longList[entry]     `cbor:"entries"`
	Items    longList[itemEntry] `cbor:"items"`
	Answers  []answer            `cbor:"answers"` // one for each member, sorted by ID
}

// entry is a CID that the members are asked about.
type entry struct {
	_            struct{} `cbor:",toarray"`
	CID          cid.Cid
	Size         uint64
	PlacementKey pinset.PlacementKey // only for a part
	Shard        uint8
}

// itemEntry is a pin. Root and Parts are positions in signedReport.Entries.
type itemEntry struct {
	SignedPin
	Root  uint32           `cbor:"root"`
	Parts longList[uint32] `cbor:"parts,omitempty"` // sorted; empty unless all are known
}

// answer contains a member's inventories, and what only the issuer says about the member.
type answer struct {
	Member      peer.ID          `cbor:"p"`
	Inventories [][]byte         `cbor:"signed,omitempty"` // one for each list of CIDs; empty if the member has not answered
	Guest       bool             `cbor:"guest,omitempty"`
	Failed      longList[uint32] `cbor:"failed,omitempty"`   // the entries for which it has failed a challenge
	Reported    longList[uint32] `cbor:"reported,omitempty"` // without inventories, the entries that its latest status report covers
	ReportedAt  uint64           `cbor:"reportedat,omitempty"`
}

// longList is a list in pieces, because the length of a list in CBOR is limited.
type longList[T any] [][]T

func inPieces[T any](list []T) longList[T] { return slices.Collect(slices.Chunk(list, 4096)) }

func (l longList[T]) all() []T { return slices.Concat(l...) }

// listsOf returns the lists of CIDs about which members sign inventories. There is at least one.
func listsOf(entries []entry) (lists [][]cid.Cid) {
	for some := range slices.Chunk(entries, listLength) {
		list := make([]cid.Cid, len(some))
		for i, e := range some {
			list[i] = e.CID
		}
		lists = append(lists, list)
	}
	if lists == nil {
		return [][]cid.Cid{nil}
	}
	return lists
}

// Report asks all members, and returns a signed report about the pins of a CID, or about all pins
// if the CID is undefined.
func (au *Auditor) Report(ctx context.Context, k cid.Cid) (SignedReceipt, error) {
	a := au.state.Authority()
	head, err := au.issuer().begin(a, au.members.Offline())
	if err != nil {
		return SignedReceipt{}, err
	}

	list := itemList{au: au, positions: map[entry]uint32{}}
	if err := list.addPins(ctx, k); err != nil {
		return SignedReceipt{}, err
	}

	r := signedReport{
		Version: reportVersion, CID: k.Bytes(), Founding: head.Founding, View: head.View, Evidence: head.Evidence, Steward: head.Steward,
		Entries: inPieces(list.entries), Items: inPieces(list.items),
	}
	if r.Answers, err = au.askAll(ctx, a, list.entries); err != nil {
		return SignedReceipt{}, err
	}

	r.At = toUnix(au.cfg.Clock.Now())
	signed, err := r.seal(au.cfg.Key, a.Founding().ID())
	if err != nil {
		return SignedReceipt{}, err
	}

	v, err := verifyReport(a.Founding().ID(), signed, trust{own: a})
	if err == nil && v.claims.Report != nil && v.claims.Report.Count() < len(v.claims.Report.Items) {
		return v.document(versionsFormat, signed, err)
	}
	return v.document(ReportFormat, signed, err)
}

func (r signedReport) seal(k identity.Key, c identity.ClusterID) ([]byte, error) {
	payload, err := cbor.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("sign audit report: %w", err)
	}
	raw, err := identity.Seal(k, reportKind, c, payload)
	if len(raw) > maxReportBytes {
		return nil, tooLarge(pinset.FormatSize(maxReportBytes))
	}
	return raw, err
}

func tooLarge(limit string) error {
	return pinset.Errorf(pinset.KindRefused, "the audit report would have more than %s", limit).
		WithHint("make an audit report for each item that matters: %s", pinset.DoAuditReport.With("NAME"))
}

// itemList collects the items and the entries of a report. Versions share the entries of their parts.
type itemList struct {
	au        *Auditor
	items     []itemEntry
	entries   []entry
	positions map[entry]uint32
}

func (l *itemList) addPins(ctx context.Context, k cid.Cid) error {
	pins, err := l.au.pinsToReport(ctx, k)
	if err != nil {
		return err
	}

	for _, p := range pins {
		if err := l.add(ctx, p); err != nil {
			return err
		}
		if len(l.entries) > maxReportEntries {
			return tooLarge(fmt.Sprint(maxReportEntries, " parts"))
		}
	}
	return nil
}

// pinsToReport returns the pins of a CID, or all pins that users have made, sorted by key.
func (au *Auditor) pinsToReport(ctx context.Context, k cid.Cid) (pins []pinset.Pin, err error) {
	if k.Defined() {
		if k, err = pinset.DataOf(ctx, au.state, k); err != nil {
			return nil, err
		}
		if pins, err = au.state.PinsOf(ctx, k); err == nil && len(pins) == 0 {
			err = pinset.NotPinned(k)
		}
		if made := slices.DeleteFunc(slices.Clone(pins), func(p pinset.Pin) bool { return !p.Type().Listed() }); len(made) > 0 {
			pins = made
		}
		return pins, err
	}

	for p, err := range au.state.Pins(ctx, "") {
		if err != nil {
			return nil, err
		}
		data, err := pinset.DataOf(ctx, au.state, p.CID)
		if err != nil {
			return nil, err
		}
		if p.Type().KeepsDAG() || p.IsAlias() && data == p.CID { // a target stands for its aliases
			pins = append(pins, p)
		}
		if len(pins) > maxReportItems {
			return nil, tooLarge(fmt.Sprint(maxReportItems, " items"))
		}
	}
	return pins, nil
}

func (l *itemList) add(ctx context.Context, p pinset.Pin) (err error) {
	it := itemEntry{SignedPin: SignedPin{Key: p.Key()}}
	it.By.Author, it.By.Seq, err = l.au.state.Origin(ctx, p.Key())
	if pinset.KindOf(err) == pinset.KindNotFound {
		return nil // the pin was removed a moment ago
	}
	if err != nil {
		return err
	}
	if it.Value, err = p.Encode(); err != nil {
		return err
	}

	size, err := l.au.state.Size(ctx, p.CID)
	if err != nil {
		return err
	}

	it.Root = l.position(entry{CID: p.CID, Size: max(size, p.Size)})
	if p.Split {
		it.Parts, err = l.addParts(ctx, p)
	}

	l.items = append(l.items, it)
	return err
}

// addParts returns the positions of a split pin's parts, or nil if some parts are not known.
func (l *itemList) addParts(ctx context.Context, parent pinset.Pin) (longList[uint32], error) {
	if complete, err := l.au.cfg.SplitPins.HasAllParts(ctx, parent); err != nil || !complete {
		return nil, err
	}
	cids, err := l.au.cfg.SplitPins.PartsOf(ctx, parent)
	if err != nil {
		return nil, err
	}

	var positions []uint32
	owner := parent.OwnerOfParts()
	for _, k := range cids {
		pins, err := l.au.state.PinsOf(ctx, k)
		i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Owner == owner })
		if err != nil || i < 0 {
			return nil, err
		}
		measured, err := l.au.state.Size(ctx, k)
		if err != nil {
			return nil, err
		}
		positions = append(positions, l.position(entry{CID: k, Size: cmp.Or(pins[i].Size, measured), PlacementKey: pins[i].PlacementKey, Shard: pins[i].Shard}))
	}

	slices.Sort(positions)
	return inPieces(positions), nil
}

func (l *itemList) position(e entry) uint32 {
	if _, listed := l.positions[e]; !listed {
		l.positions[e] = uint32(len(l.entries))
		l.entries = append(l.entries, e)
	}
	return l.positions[e]
}

// askAll returns the answers of all members.
func (au *Auditor) askAll(ctx context.Context, a *identity.Authority, entries []entry) ([]answer, error) {
	var ids []peer.ID
	for _, m := range a.Members() {
		ids = append(ids, m.Peer)
	}

	slices.Sort(ids)
	answers := make([]answer, len(ids))
	lists := listsOf(entries)
	offline := au.members.Offline()
	var g errgroup.Group
	g.SetLimit(members.RequestLimit)
	for i, id := range ids {
		answers[i] = answer{Member: id, Guest: !a.IsConfirmed(id)}
		if slices.Contains(offline, id) {
			continue
		}
		g.Go(func() error {
			answers[i].Inventories = au.inventoriesOf(ctx, id, lists)
			return nil
		})
	}

	_ = g.Wait() // no call returns an error
	for i := range answers {
		if err := au.addOwnKnowledge(ctx, &answers[i], entries); err != nil {
			return nil, err
		}
	}
	return answers, ctx.Err()
}

// inventoriesOf returns nil unless a member sends a valid inventory for each list.
func (au *Auditor) inventoriesOf(ctx context.Context, id peer.ID, lists [][]cid.Cid) (all [][]byte) {
	for _, list := range lists {
		raw, err := au.askInventory(ctx, id, ask.Items{CIDs: list})
		if err == nil {
			_, err = openInventory(au.state.Authority().Founding().ID(), id, list, raw)
		}
		if err != nil {
			au.cfg.Log.Info("a member has sent no inventory, so the audit report does not count its copies", "peer", id, "err", err)
			return nil
		}
		all = append(all, raw)
	}
	return all
}

func (au *Auditor) askInventory(ctx context.Context, id peer.ID, list ask.Items) ([]byte, error) {
	if id == au.self {
		return au.signInventory(ctx, id, list)
	}
	ctx, cancel := context.WithTimeout(ctx, members.TaskTimeout)
	defer cancel()
	return au.members.AskSlow(ctx, id, inventoryRequest, list)
}

// addOwnKnowledge adds the failed challenges, and for a member that has not answered, its latest status report.
func (au *Auditor) addOwnKnowledge(ctx context.Context, a *answer, entries []entry) error {
	var failed, reported []uint32
	latest := au.reports.Counted(a.Member)
	useLatest := a.Inventories == nil && latest != nil
	for i, e := range entries {
		if au.reports.Disputed(a.Member, copies.ItemHash(e.CID)) {
			failed = append(failed, uint32(i))
		}
		if !useLatest {
			continue
		}

		assigned, err := au.reports.AssignmentOf(ctx, e.CID)
		if err != nil {
			return err
		}
		if au.reports.CoversAll(ctx, assigned, a.Member) {
			reported = append(reported, uint32(i))
		}
	}

	a.Failed = inPieces(failed)
	a.Reported = inPieces(reported)
	if useLatest {
		a.ReportedAt = toUnix(latest.At)
	}
	return nil
}
