package httpapi

import (
	"context"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

var cids = cmp.Comparer(func(a, b cid.Cid) bool { return a == b })

// fakeAudit returns results in which every important field is set.
type fakeAudit struct {
	short []pinset.Summary
	owner string // owner of the pin in the receipt
}

func (f *fakeAudit) Deficit(context.Context) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		for _, s := range f.short {
			if !yield(s, nil) {
				return
			}
		}
	}
}

func (f *fakeAudit) Audit(_ context.Context, since time.Duration, challenges int) (audit.Audit, error) {
	at := time.Unix(1e9, 0).UTC()
	return audit.Audit{From: at.Add(-since), At: at, Pins: 3, Broken: 1,
		Members: []audit.AuditedPeer{{Peer: testPeer("bob"), Name: "bob", Assigned: 3, Promised: 2, Held: 1, Lost: 1, LastReport: at, Refused: 1,
			Contradictions: []audit.Contradiction{{Seq: 7, At: at, Detail: "two"}}}},
		Lost:  []audit.LostPromise{{CID: "bafy", Peer: testPeer("bob"), Name: "bob", Promised: at, Lost: at}, {CID: "bafz", Owner: "alice", Peer: testPeer("bob")}},
		Tests: slices.Repeat([]audit.Challenge{{CID: "bafy", Peer: testPeer("bob"), Blocks: 4, Met: true}}, challenges),
	}, nil
}

func (f *fakeAudit) Receipt(_ context.Context, c cid.Cid) (audit.SignedReceipt, error) {
	if c == testCID("none") {
		return audit.SignedReceipt{}, pinset.NotFound("not pinned")
	}
	at := time.Unix(1e9, 0).UTC()
	return audit.SignedReceipt{Format: audit.ReceiptFormat, Signed: []byte{1, 2, 255}, Claims: audit.ReceiptClaims{CID: c.String(), At: at, Issuer: testPeer("bob"), Members: 2,
		Pins: []audit.ReceiptPin{{Owner: f.owner, Mode: "direct", Author: testPeer("bob"), Seq: 1 << 60}}, Holders: []audit.Holder{{Peer: testPeer("bob"), Since: at, LastReport: at, StatusReport: 3}}}}, nil
}

// TestReceiptThroughTheClient checks that a receipt arrives unchanged. A caller who may
// not see all pins in the receipt must get an error.
func TestReceiptThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	f := &fakeAudit{owner: "alice"}
	s.fakeAudit = f
	c := restclient.New(s.socket, "")
	defer c.Close()

	want, _ := f.Receipt(t.Context(), testCID("x"))
	got, err := c.Call(t.Context(), audit.GetReceipt, api.ByCID{CID: testCID("x")})
	if diff := cmp.Diff(want, got, same); err != nil || diff != "" {
		t.Errorf("error %v; receipt (-want +got):\n%s", err, diff)
	}
	if _, err := c.Call(t.Context(), audit.GetReceipt, api.ByCID{CID: testCID("none")}); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("of what is not pinned: %v", err)
	}

	alice := restclient.New(s.tcp, "alice")
	defer alice.Close()
	if _, err := alice.Call(t.Context(), audit.GetReceipt, api.ByCID{CID: testCID("x")}); err != nil {
		t.Errorf("of her own pin: %v", err)
	}

	f.owner = "bob"
	if _, err := alice.Call(t.Context(), audit.GetReceipt, api.ByCID{CID: testCID("x")}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("of another's pin: %v", err)
	}
}

func TestAuditThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.socket, "")
	defer c.Close()
	f := &fakeAudit{}
	s.fakeAudit = f
	got, err := c.Call(t.Context(), audit.Get, audit.Query{Since: 48 * time.Hour, Challenges: 2})
	want, _ := f.Audit(t.Context(), 48*time.Hour, 2)
	if diff := cmp.Diff(want, got, same); err != nil || diff != "" {
		t.Errorf("error %v; audit (-want +got):\n%s", err, diff)
	}

	for _, bad := range [][2]int{{0, 1}, {-1, 1}, {1, -1}, {1, 1001}} {
		if _, err := c.Call(t.Context(), audit.Get, audit.Query{Since: time.Duration(bad[0]) * time.Hour, Challenges: bad[1]}); pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("hours and challenges %v: error = %v, want KindInvalid", bad, err)
		}
	}
}

func shortOf(owner string) pinset.Summary {
	return pinset.Summary{CID: testCID(owner), Short: 1, Since: time.Unix(1e9, 0).UTC(), Pins: []pinset.Pin{{CID: testCID(owner), Owner: owner}}}
}

func TestDeficitThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.socket, "")
	defer c.Close()
	f := &fakeAudit{}
	s.fakeAudit = f
	for _, err := range restclient.Summaries(c.Stream(t.Context(), overview.ListDeficit, api.None{})) {
		if err != nil {
			t.Fatal(err)
		}
		t.Error("an empty list has a row")
	}

	f.short = []pinset.Summary{shortOf(""), shortOf("alice")}
	var got []pinset.Summary
	for sum, err := range restclient.Summaries(c.Stream(t.Context(), overview.ListDeficit, api.None{})) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, sum)
	}

	switch {
	case len(got) != 2:
		t.Errorf("summaries = %+v, want 2", got)
	case got[1].Short != 1:
		t.Errorf("got[1].Short = %v, want 1", got[1].Short)
	case !got[1].Since.Equal(f.short[1].Since):
		t.Errorf("got[1].Since = %v, want %v", got[1].Since, f.short[1].Since)
	case !cmp.Equal(f.short[1].CID, got[1].CID, cids):
		t.Errorf("got[1].CID = %s, want %s", got[1].CID, f.short[1].CID)
	}
}

func (*fakeAudit) VerifyReceipt(doc audit.SignedReceipt, steward peer.ID) (audit.ReceiptCheck, error) {
	return audit.Verify(doc, nil, steward)
}

func (f *fakeAudit) Report(ctx context.Context, c cid.Cid) (audit.SignedReceipt, error) {
	doc, err := f.Receipt(ctx, c)
	doc.Format = audit.ReportFormat
	doc.Claims.Report = &audit.Report{}
	return doc, err
}
