package api_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

var update = flag.Bool("update", false, "write the golden files anew")

func testCID(version uint64, text string) cid.Cid {
	h, err := multihash.Sum([]byte(text), multihash.SHA2_256, -1)
	if err != nil {
		panic(err)
	}
	if version == 0 {
		return cid.NewCidV0(h)
	}
	return cid.NewCidV1(cid.Raw, h)
}

func testPeer(text string) peer.ID {
	h, err := multihash.Sum([]byte(text), multihash.SHA2_256, -1)
	if err != nil {
		panic(err)
	}
	return peer.ID(h)
}

var texts = []string{"", "plain", "two words", `quo"te`, `back\slash`, "<script>&", "<", ">", "&", "tab\tnew\nline\x01\x7f", "žluťoučký", "\u2028\u2029", "😀", "%2f/.."}

func randomPin(r *rand.Rand) api.Pin {
	pick := func() string { return texts[r.IntN(len(texts))] }
	p := api.Pin{Pin: pinset.Pin{CID: testCID(uint64(r.IntN(2)), fmt.Sprint(r.IntN(1000))), Name: pick(), Owner: pick(), Mode: pinset.Mode(r.IntN(2)), Priority: pinset.Priority(max(0, r.IntN(6)-3))}}
	p.Replication = pinset.Replication{Min: r.IntN(4) - 1, Max: r.IntN(70000)}
	for range r.IntN(3) {
		p.Tags = append(p.Tags, pick()+"t")
		p.Include = append(p.Include, testPeer(pick()))
		p.Origins = append(p.Origins, pick())
		p.Allocations = append(p.Allocations, testPeer(pick()))
		if p.Metadata == nil {
			p.Metadata = map[string]string{}
		}
		p.Metadata[pick()] = pick()
	}

	if r.IntN(2) == 0 {
		p.Metadata = nil
	}
	if r.IntN(2) == 0 {
		p.Created = time.Unix(r.Int64N(4e9), 0).UTC()
		p.ExpireAt = time.Unix(r.Int64N(200e9), 0).UTC()
		p.Size = r.Uint64() >> r.IntN(64)
		p.Salt = uint8(r.IntN(256))
	}
	if r.IntN(4) == 0 {
		p.Change = &pinset.Change{Author: "author", Seq: r.Uint64N(1e9) + 1, Head: "head"}
	}
	return p
}

func randomSummary(r *rand.Rand) pinset.Summary {
	s := pinset.Summary{CID: testCID(1, fmt.Sprint(r.IntN(1000))), Copies: r.IntN(5), Short: r.IntN(3), Want: pinset.Replication{Min: 2, Max: 3}}
	if r.IntN(2) == 0 {
		s.Since = time.Unix(r.Int64N(4e9), 0).UTC()
	}

	for range r.IntN(3) {
		p := randomPin(r).Pin
		s.Pins = append(s.Pins, p)
	}

	for i := range r.IntN(5) {
		id := testPeer(fmt.Sprint("member", i))
		if r.IntN(2) == 0 {
			s.Allocation = append(s.Allocation, id)
		}
		h := pinset.Holding{Peer: id, Name: texts[r.IntN(len(texts))], Age: time.Duration(r.IntN(1e6)) * time.Millisecond, Assigned: r.IntN(2) == 0, Required: r.IntN(2) == 0}
		h.Local = pinset.Local{CID: s.CID, Mode: pinset.Mode(r.IntN(2)), Status: pinset.Status(r.IntN(int(pinset.StatusClusterError) + 1)),
			Size: r.Uint64N(1e12), Attempts: r.IntN(9), Error: texts[r.IntN(len(texts))], Temporary: r.IntN(2) == 0, External: r.IntN(2) == 0}
		if r.IntN(2) == 0 {
			h.IPFS = testPeer("ipfs")
			h.Since = time.Unix(r.Int64N(4e9), r.Int64N(1e9)).UTC()
			h.Retry = time.Unix(r.Int64N(4e9), 0).UTC()
			h.Progress = pinset.Progress{Blocks: r.Uint64N(1000), Bytes: r.Uint64()}
		}
		s.Holdings = append(s.Holdings, h)
	}
	return s
}

func TestEncoderMatchesEncodingJSON(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	e := &api.Encoder{}
	for range 5000 {
		p := randomPin(r)
		plain := p.Object()
		plain.Allocations = append(plain.Allocations, p.Allocations...)
		plain.Change = p.Change
		plain.Changed = p.Changed
		want, err := json.Marshal(plain)
		if err != nil {
			t.Fatal(err)
		}
		if got := e.Pin(nil, p); !bytes.Equal(got, want) {
			t.Fatalf("pin %+v\n got %s\nwant %s", p, got, want)
		}
	}
}

func TestEncoderMatchesEncodingJSONForStatuses(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	e := &api.Encoder{}
	for range tiertest.Pick(t, 500, 5000) {
		s := randomSummary(r)
		if r.IntN(2) == 0 { // the case that the api.Encoder writes itself
			for i := range s.Pins {
				p := &s.Pins[i]
				*p = pinset.Pin{CID: p.CID, Name: p.Name, Owner: p.Owner, Created: p.Created, Replication: p.Replication}
			}
			for i := range s.Holdings {
				h := &s.Holdings[i]
				h.Age = 0
				h.Local = pinset.Local{CID: h.CID, Mode: h.Mode, Status: h.Status, Since: h.Since, Size: h.Size * uint64(r.IntN(2))}
			}
		}

		want, err := api.Marshal(api.NewStatus(s))
		if err != nil {
			t.Fatal(err)
		}
		if got := e.Status(nil, s); !bytes.Equal(got, want) {
			t.Fatalf("status %+v\n got %s\nwant %s", s, got, want)
		}
	}
}

func TestPinRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	e := &api.Encoder{}
	for range tiertest.Pick(t, 500, 5000) {
		p := randomPin(r)
		line := e.Pin(nil, p)
		var got api.Pin
		if err := json.Unmarshal(line, &got); err != nil {
			t.Fatalf("read %s: %v", line, err)
		}
		if diff := cmp.Diff(p, got, cmpopts.IgnoreUnexported(pinset.Pin{}), cmp.Comparer(cid.Cid.Equals), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("%s\n(-sent +read)\n%s", line, diff)
		}
	}
}

func TestStatusRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range tiertest.Pick(t, 100, 1000) {
		want := randomSummary(r)
		text, err := json.Marshal(api.NewStatus(want))
		if err != nil {
			t.Fatal(err)
		}

		var o api.Status
		if err := json.Unmarshal(text, &o); err != nil {
			t.Fatalf("read %s: %v", text, err)
		}

		got, err := o.Value()
		anyOrder := cmpopts.SortSlices(func(a, b pinset.Holding) bool { return a.Peer < b.Peer })
		if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(pinset.Pin{}), cmp.Comparer(cid.Cid.Equals), anyOrder); err != nil || diff != "" {
			t.Fatalf("%v (-sent +read)\n%s", err, diff)
		}
	}
}

func TestGolden(t *testing.T) {
	at := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	id, other := testPeer("self"), testPeer("other")
	pin := api.Pin{Pin: pinset.Pin{CID: testCID(0, "file"), Name: "holiday", Owner: "alice", Tags: []string{"eu"}, Size: 1234, Replication: pinset.Replication{Min: 2, Max: 3},
		Include: []peer.ID{id}, Origins: []string{"/ip4/1.2.3.4/tcp/4001/p2p/" + id.String()}, Metadata: map[string]string{"k": "v"}, Created: at, ExpireAt: at.AddDate(1, 0, 0)},
		Allocations: []peer.ID{id, other}, Change: api.NewChange(pinset.ChangeID{Author: id, Seq: 7, Head: testCID(1, "head")})}
	status := pinset.Summary{CID: pin.CID, State: pinset.StateShortOfCopies, Pins: []pinset.Pin{pin.Pin}, Allocation: pin.Allocations, Want: pin.Replication, Copies: 1, Short: 1, Reason: "1 of 2 members have the tags", Holdings: []pinset.Holding{
		{Local: pinset.Local{Status: pinset.StatusPinned, Since: at, Size: 1234}, Peer: id, Name: "home", IPFS: testPeer("ipfs"), Assigned: true, Required: true},
		{Local: pinset.Local{Status: pinset.StatusPinError, Since: at, Attempts: 2, Retry: at, Error: "no provider"}, Peer: other, Name: "bob", Age: time.Minute}}}
	member := pinset.Peer{ID: id, Name: "home", Self: true, Connected: true, Addresses: []string{"/ip4/1.2.3.4/tcp/9096"}, IPFS: pinset.NodeID{Peer: testPeer("ipfs"), Agent: "kubo/0.42.0"},
		Version: "0.1.0", State: "active", Role: "admin", Tags: []string{"eu"}, Region: "cz", Lent: 100, Used: 5, LastSeen: at, Pins: 3, Agrees: true, Exchange: &pinset.Exchange{FromMembers: 900, FromOthers: 100}}
	added := pinset.Added{Path: "a/b", CID: pin.CID, Size: 9}
	for name, v := range map[string]any{
		"pin":      pin,
		"pin_bare": api.Pin{Pin: pinset.Pin{CID: testCID(1, "file"), Mode: pinset.Direct}},
		"status":   api.NewStatus(status),
		"peer":     api.Peer{Peer: member, Peers: []peer.ID{id, other}},
		"added":    api.NewAdded(added),
		"progress": api.NewAdded(pinset.Added{Path: "a/b", Bytes: 4}),
		"link":     api.NewLink(pinset.Link{Name: "b", CID: pin.CID, Size: 9}),
		"agreement": pinset.Agreement{Members: 3, Online: 2, Agree: 1, Behind: []peer.ID{other}, Count: 5, Digest: "ab", Sync: "synchronising: 4 deltas",
			Groups: []pinset.AgreeingGroup{{Members: []peer.ID{id}, Online: true, Count: 5, Digest: "ab"}, {Members: []peer.ID{other}, Online: true, Since: at, Count: 6, Digest: "cd", Behind: 2, Unknown: 1}}},
		"invite":  pinset.Invite{Text: "pinfold-1-…", Addresses: []string{"/ip4/1.2.3.4/tcp/9096"}},
		"problem": api.NewProblem(pinset.NotFound("pin %s: not in the pinset", pin.CID).WithHint("pinfold pin ls"), 0),
		"health":  api.Health{Ready: true, Verdict: pinset.VerdictAttention, Entries: []health.Finding{{Code: "ipfs-offline", Severity: health.Warning, Title: "the IPFS node does not answer", Todo: pinset.Todo{Advice: "start it"}, Since: at}}},
		"alert":   api.Alert{Metric: api.Metric{Name: "ipfs-offline", Peer: id.String()}, Triggered: at, Severity: "warning", Title: "t"},
		"version": api.Version{Version: "0.1.0", Software: "pinfold"},
		"graph":   api.Graph{Self: id.String(), Names: map[string]string{id.String(): "home"}, IPFSLinks: map[string][]string{}, Links: map[string][]string{id.String(): {other.String()}}, TrustLinks: map[string]bool{other.String(): true}, ToIPFS: map[string]string{}},
	} {
		t.Run(name, func(t *testing.T) {
			text, err := api.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}

			var indented bytes.Buffer
			if err := json.Indent(&indented, text, "", "  "); err != nil {
				t.Fatal(err)
			}

			got := indented.Bytes()
			path := filepath.Join("testdata", name+".json")
			if *update {
				if err := os.WriteFile(path, append(got, '\n'), 0o644); err != nil {
					t.Fatal(err)
				}
			}

			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), string(got)+"\n"); diff != "" {
				t.Errorf("(-golden +got), refresh with -update\n%s", diff)
			}
		})
	}
}

func TestProblemKeepsKindMessageAndHint(t *testing.T) {
	for k := pinset.KindInternal; k <= pinset.KindTimeout; k++ {
		in := pinset.Errorf(k, "pin x: broken").WithHint("do this")
		raw, _ := json.Marshal(api.NewProblem(in, 0))
		out := api.DecodeProblem(k.Info().HTTP, raw)
		if pinset.KindOf(out) != k || out.Error() != in.Error() || pinset.HintOf(out) != "do this" {
			t.Errorf("kind %s came back as %s: %v (hint %q)", k.Info().Name, pinset.KindOf(out).Info().Name, out, pinset.HintOf(out))
		}
	}
}

// The answer can come from a reverse proxy or from Kubo.
func TestForeignErrorBodies(t *testing.T) {
	for _, body := range []string{"<html>Bad Gateway", "", "{}", "405 - Method Not Allowed\n"} {
		if err := api.DecodeProblem(502, []byte(body)); pinset.KindOf(err) != pinset.KindUnavailable || !strings.Contains(pinset.HintOf(err), "api.listen") {
			t.Errorf("DecodeProblem(%q) = %v (hint %q), want KindUnavailable and a hint about api.listen", body, err, pinset.HintOf(err))
		}
	}
}

func BenchmarkEncodePin(b *testing.B) {
	p := api.Pin{Pin: pinset.Pin{CID: testCID(1, "x"), Name: "item-000001", Created: time.Unix(1.7e9, 0).UTC(), Replication: pinset.Replication{Min: 2, Max: 3}}}
	var e api.Encoder
	var buf []byte
	b.ReportAllocs()
	for b.Loop() {
		buf = e.Pin(buf[:0], p)
	}
}

func TestCauseOfAnErrorPassesThroughTheAPI(t *testing.T) {
	sent := fmt.Errorf("read: %w", pinset.NotFound("any words").WithCause(pinset.ErrNoSuchPath))
	body, err := json.Marshal(api.NewProblem(sent, 0))
	if err != nil {
		t.Fatal(err)
	}

	got := api.DecodeProblem(404, body)
	if !errors.Is(got, pinset.ErrNoSuchPath) || errors.Is(got, pinset.ErrOtherData) {
		t.Errorf("the error of %s has the wrong cause", body)
	}
	if want := "read: any words"; got.Error() != want {
		t.Errorf("text = %q, want %q", got, want)
	}
}
