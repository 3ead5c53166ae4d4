package audit

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var update = flag.Bool("update", false, "rewrite the golden file")

// sampleReceipt returns a receipt issued by member 1 of two. Both hold the CID.
func sampleReceipt(t testing.TB) (*identitytest.Cluster, Receipt) {
	t.Helper()
	c := identitytest.New(t, 2)
	c.Level = identity.RegionLevel // as when the golden files were made
	a := c.Authority(2)
	view := allocation.NewView(membership.AllocationInput(a))
	at := identitytest.Start()
	say := func(i int, seq uint64, after time.Duration) []byte {
		s := copies.StatusReport{Seq: seq, At: at.Add(after), View: view.Digest(), Vector: pinset.Vector{c.ID(0): {Seq: 3}, c.ID(1): {Seq: 1}}, Items: 1, Bytes: 1e6, CompleteSince: at}
		raw, err := s.Seal(c.Keys[i], c.Founding.ID())
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}

	p := pinset.Pin{CID: ipfsclienttest.CID(1), Name: "my archive", Size: 1e6, Created: at}
	p.Normalise()
	value, err := p.Encode()
	if err != nil {
		t.Fatal(err)
	}

	r := Receipt{
		Version: receiptVersion, At: at.Add(50 * time.Hour).Unix(), CID: p.CID, Founding: c.Founding.Marshal(), View: view.Digest(), Evidence: a.Evidence(),
		Pins: []SignedPin{{p, p.Key(), value, Change{c.ID(0), 2}}}, Steward: say(0, 8, 49*time.Hour),
	}
	words := []HolderStatusReports{{Holder: c.ID(0), Latest: r.Steward}, {Holder: c.ID(1), First: say(1, 1, time.Hour), Latest: say(1, 5, 48*time.Hour)}}
	if c.ID(1) < c.ID(0) {
		words[0], words[1] = words[1], words[0]
	}

	r.Holders = words
	return c, r
}

func TestReceiptEncodingIsStable(t *testing.T) {
	c, r := sampleReceipt(t)
	signed, err := r.Seal(c.Keys[1], c.Founding.ID())
	if err != nil {
		t.Fatal(err)
	}

	doc, err := Document(c.Founding.ID(), signed, nil)
	if err != nil {
		t.Fatal(err)
	}

	raw, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		t.Fatal(err)
	}

	raw = append(raw, '\n')
	const path = "testdata/receipt.json"
	if *update {
		if err := os.WriteFile(path, raw, 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(raw, want) {
		t.Errorf("other bytes than in %s:\n%s", path, raw)
	}

	again, issuer, _, err := OpenReceipt(c.Founding.ID(), signed)
	if err != nil || issuer != c.ID(1) {
		t.Fatalf("issuer %s, %v", issuer, err)
	}

	back, err := again.Seal(c.Keys[1], c.Founding.ID())
	if err != nil || !bytes.Equal(back, signed) {
		t.Errorf("read and written again it has other bytes: %v", err)
	}
	if len(again.Pins) != 1 || !cmp.Equal(again.Holders, r.Holders) || again.Pins[0].By != r.Pins[0].By {
		t.Errorf("read back %+v, want the one pin and the holders of %+v", again, r)
	}

	got, err := Verify(doc, nil, c.ID(0))
	if err != nil || !got.Valid || len(got.Claims.Holders) != 2 {
		t.Errorf("Verify = %+v, %v; want valid, with 2 holders", got, err)
	}
}

func FuzzVerify(f *testing.F) {
	c, r := sampleReceipt(f)
	signed, err := r.Seal(c.Keys[1], c.Founding.ID())
	if err != nil {
		f.Fatal(err)
	}

	doc, err := Document(c.Founding.ID(), signed, nil)
	if err != nil {
		f.Fatal(err)
	}

	raw, _ := json.Marshal(doc)
	f.Add(raw)
	f.Fuzz(func(t *testing.T, raw []byte) {
		var got SignedReceipt
		if json.Unmarshal(raw, &got) != nil {
			return
		}
		if found, err := Verify(got, nil, c.ID(0)); err == nil && found.Valid && !bytes.Equal(got.Signed, signed) {
			t.Errorf("valid: %s", raw)
		}
	})
}
