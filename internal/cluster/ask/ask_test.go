package ask

import (
	"context"
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

func k(n byte) cid.Cid { return cid.NewCidV1(cid.Raw, []byte{0, 1, n}) }

var equal = cmp.Comparer(func(a, b cid.Cid) bool { return a == b })

const item Kind[Item, Statuses] = "item"

func fullFrame() Statuses {
	at := identitytest.Start()
	return Statuses{
		{CID: k(1), Status: pinset.StatusPinned, Since: at, Size: 9},
		{CID: k(2), Mode: pinset.Direct, Status: pinset.StatusPinError, Since: at, Progress: pinset.Progress{Blocks: 1, Bytes: 2},
			Attempts: 3, Retry: at.Add(time.Minute), Error: "no", Temporary: true, External: true},
	}
}

func encode(t testing.TB, v any) []byte {
	t.Helper()
	b, err := cbor.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestEncodingIsStable(t *testing.T) {
	got, err := item.Frame(encode(t, fullFrame()))
	if diff := cmp.Diff(fullFrame(), got, equal); diff != "" || err != nil {
		t.Errorf("error %v; frame (-want +got):\n%s", err, diff)
	}

	request, err := item.Request(Item{CID: k(1)})
	if err != nil {
		t.Fatal(err)
	}

	for name, tc := range map[string]struct{ got, want string }{
		"request": {hex.EncodeToString(request), "a26161a161634501550001016171646974656d"},
		"frame":   {hex.EncodeToString(encode(t, fullFrame()[1:])), "81ab61620161634501550001026164f56165626e6f6169f5616e03616ff561721b0000019b7caa76e861736970696e5f6572726f7261741b0000019b7ca98c88617902"},
	} {
		if tc.got != tc.want {
			t.Errorf("%s: got %s, want %s", name, tc.got, tc.want)
		}
	}
}

func TestEveryStatusRoundTrip(t *testing.T) {
	for s := pinset.StatusUndefined; s <= pinset.StatusClusterError; s++ {
		if f, err := item.Frame(encode(t, Statuses{{CID: k(1), Status: s}})); err != nil || f[0].Status != s {
			t.Errorf("status %s was decoded as %v, error %v", s, f, err)
		}
	}
}

// echo returns a Mux that answers the request "item" with the CID that it is about.
func echo(t testing.TB) *Mux {
	m := new(Mux)
	m.Handle(item, func(_ context.Context, _ peer.ID, i Item) (Statuses, error) {
		if !i.CID.Defined() {
			t.Error("the handler got an item without a CID")
		}
		return Statuses{{CID: i.CID}}, nil
	})
	return m
}

func TestRequests(t *testing.T) {
	for _, tc := range []struct {
		name    string
		request any
		ok      bool
	}{
		{"item", request[Item]{"item", Item{k(1)}}, true},
		{"further field", map[string]any{"q": "item", "a": map[string]any{"c": k(1).Bytes(), "new": 1}}, true},
		{"item of nothing", request[Item]{"item", Item{}}, false},
		{"something else", request[None]{Name: "sudo"}, false},
		{"nothing", None{}, false},
	} {
		var got Statuses
		err := echo(t).Answer(t.Context(), "", encode(t, tc.request), func(b []byte) (err error) {
			got, err = item.Frame(b)
			return err
		})
		if (err == nil) != tc.ok || tc.ok && got[0].CID != k(1) {
			t.Errorf("%s: decoded %+v, %v; want success (with CID %s): %t", tc.name, got, err, k(1), tc.ok)
		}
	}
}

type text struct {
	Text string `cbor:"t"`
}

func (t *text) Clean() { t.Text = Clean(t.Text) }

// They could change the state of a terminal.
func TestControlCharactersAreRemoved(t *testing.T) {
	const kind Kind[None, text] = "text"
	if got, err := kind.Frame(encode(t, text{"1\x1b[2J\n\u009b"})); err != nil || got.Text != "1 [2J  " {
		t.Errorf("text = %q, %v; want spaces for the control characters", got.Text, err)
	}
	if got := Clean(strings.Repeat("é", 5000)); len(got) > maxText || strings.Contains(got, "\ufffd") {
		t.Errorf("%d bytes", len(got))
	}

	f, err := item.Frame(encode(t, []any{map[string]any{"c": k(1).Bytes(), "s": "of a newer version", "e": "a\x07b", "n": int64(-5), "t": int64(-1), "r": int64(1) << 62}}))
	if err != nil {
		t.Fatal(err)
	}
	switch l := f[0]; {
	case l.Status != pinset.StatusUndefined:
		t.Errorf("Status = %v, want %v", l.Status, pinset.StatusUndefined)
	case l.Error != "a b":
		t.Errorf("Error = %q, want %q", l.Error, "a b")
	case l.Attempts != 0:
		t.Errorf("Attempts = %v, want 0", l.Attempts)
	case !l.Since.IsZero():
		t.Errorf("Since = %v, want none", l.Since)
	case !l.Retry.IsZero():
		t.Errorf("Retry = %v, want none", l.Retry)
	}
}

func TestFullBatchFitsIntoFrame(t *testing.T) {
	var f Statuses
	for range BatchStatuses {
		f = append(f, pinset.Local{CID: k(1), Status: pinset.StatusUnexpected, Error: strings.Repeat("é", maxText)})
	}
	if b := encode(t, f); len(b) > 1<<20 {
		t.Errorf("%d bytes", len(b))
	}
}

func FuzzParseFrame(f *testing.F) {
	f.Add(encode(f, fullFrame()))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := item.Frame(b)
		if err != nil {
			return
		}
		if again, err := item.Frame(encode(t, got)); err != nil || !cmp.Equal(got, again, equal) {
			t.Fatalf("error %v; frame after a round trip (-want +got):\n%s", err, cmp.Diff(got, again, equal))
		}
	})
}

func FuzzParseRequest(f *testing.F) {
	f.Add(encode(f, request[Item]{"item", Item{k(1)}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = echo(t).Answer(t.Context(), "", b, func([]byte) error { return nil })
	})
}
