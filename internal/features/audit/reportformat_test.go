package audit

import (
	"bytes"
	"os"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

// reportSample is a report on the pin of sampleReceipt, before its issuer signs it.
type reportSample struct {
	t *testing.T
	c *identitytest.Cluster
	signedReport
}

func newReportSample(t *testing.T) *reportSample {
	c, r := sampleReceipt(t)
	s := &reportSample{t, c, signedReport{
		Version: reportVersion, At: uint64(r.At), Founding: r.Founding, View: r.View, Evidence: r.Evidence, Steward: r.Steward,
		Entries: inPieces([]entry{{CID: r.CID, Size: 1e6}}), Items: inPieces([]itemEntry{{SignedPin: r.Pins[0]}}),
	}}
	for i, h := range r.Holders {
		s.Answers = append(s.Answers, answer{Member: h.Holder})
		s.sign(i, h.Holder, func(inv *inventory) { inv.Node = h.Holder })
	}

	s.sign(1, r.Holders[1].Holder, func(inv *inventory) {
		inv.Held[0].Read = s.At - 3600
		inv.Damage = []damagedCopy{{Found: s.At - 9000, Repaired: s.At - 7200}}
	})
	return s
}

// sign replaces the inventory in an answer.
func (s *reportSample) sign(i int, by peer.ID, change func(*inventory)) {
	inv := inventory{At: s.At, List: digestOf(listsOf(s.Entries.all())[0]), Held: []heldCopy{{Since: s.At - 90000}}}
	change(&inv)
	key := s.c.Keys[0]
	if by != key.ID() {
		key = s.c.Keys[1]
	}

	payload, err := cbor.Marshal(inv)
	if err != nil {
		s.t.Fatal(err)
	}

	raw, err := identity.Seal(key, inventoryKind, s.c.Founding.ID(), payload)
	if err != nil {
		s.t.Fatal(err)
	}
	s.Answers[i].Inventories = [][]byte{raw}
}

func (s *reportSample) document() (SignedReceipt, error) {
	signed, err := s.seal(s.c.Keys[1], s.c.Founding.ID())
	if err != nil {
		s.t.Fatal(err)
	}
	v, err := verifyReport(s.c.Founding.ID(), signed, trust{})
	return v.document(ReportFormat, signed, err)
}

// If this test fails, pages that auditors have kept would fail their check.
func TestPageOfReportIsStable(t *testing.T) {
	doc, err := newReportSample(t).document()
	if err != nil {
		t.Fatal(err)
	}

	page, err := Page(doc)
	const path = "testdata/report.html"
	if err == nil && *update {
		err = os.WriteFile(path, page, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(page, want) {
		t.Errorf("other bytes than in %s (%v):\n%s", path, err, page)
	}
}

func TestIssuerCannotInventCopies(t *testing.T) {
	const invalid = -1
	for _, tc := range []struct {
		name   string
		change func(s *reportSample)
		copies int
	}{
		{"nothing changed", func(*reportSample) {}, 2},
		{"a guest", func(s *reportSample) { s.Answers[0].Guest = true }, 1},
		{"one IPFS node", func(s *reportSample) {
			s.sign(1, s.Answers[1].Member, func(inv *inventory) { inv.Node = s.Answers[0].Member })
		}, 1},
		{"the issuer's word", func(s *reportSample) { s.Answers[0].Inventories, s.Answers[0].Reported = nil, inPieces([]uint32{0}) }, 1},
		{"old inventories", func(s *reportSample) { s.At += 2 * 24 * 3600 }, 0},
		{"another member's inventory", func(s *reportSample) { s.Answers[0].Inventories = s.Answers[1].Inventories }, invalid},
		{"a member twice", func(s *reportSample) { s.Answers[0] = s.Answers[1] }, invalid},
		{"a member left out", func(s *reportSample) { s.Answers = s.Answers[1:] }, invalid},
		{"an inventory of other data", func(s *reportSample) { s.sign(0, s.Answers[0].Member, func(inv *inventory) { inv.List[0]++ }) }, invalid},
		{"a copy twice", func(s *reportSample) {
			s.sign(0, s.Answers[0].Member, func(inv *inventory) { inv.Held = append(inv.Held, inv.Held...) })
		}, invalid},
		{"a position outside the list", func(s *reportSample) { s.Items[0][0].Root = 1 }, invalid},
	} {
		s := newReportSample(t)
		tc.change(s)
		got := invalid
		doc, err := s.document()
		if err == nil {
			got = doc.Claims.Report.Items[0].Copies
		}
		if got != tc.copies {
			t.Errorf("%s: %d copies, want %d (%v)", tc.name, got, tc.copies, err)
		}
	}
}
