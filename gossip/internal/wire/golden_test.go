package wire

import (
	"bytes"
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

var update = flag.Bool("update", false, "write the golden files anew")

// TestGoldenMessages fixes the encoding of all messages, which peers with other versions must understand.
func TestGoldenMessages(t *testing.T) {
	digest := bytes.Repeat([]byte{0xd1}, 32)
	heartbeat := Heartbeat{Number: 1_700_000_000_000_000, Heads: [][]byte{cidFor("head")}, Count: 2, Digest: digest, Height: 3, Blocks: 4, Seq: 5, Addrs: []byte("signed peer record")}
	for name, v := range map[string]any{
		"heartbeat":    Message{Heartbeat: &heartbeat},
		"announcement": Message{Heads: [][]byte{cidFor("head")}, Blocks: [][]byte{[]byte("a delta")}},
		"statement":    Message{StatusReport: []byte("a statement")},
		"exchange":     Request{Heartbeat: heartbeat, Seqs: []Seq{{Peer: []byte("a peer"), Seq: 6}}, Exchange: true, Addresses: true},
		"transfer":     Request{Heartbeat: Heartbeat{Digest: digest}, Want: [][]byte{cidFor("want")}, Have: [][]byte{cidFor("have")}},
		"answer":       Answer{Heartbeat: heartbeat, StatusReports: [][]byte{[]byte("a statement")}, Addresses: [][]byte{[]byte("signed peer record")}},
		"secretask":    SecretRequest{Proof: digest},
		"secretanswer": SecretResponse{State: "open", Invite: "an invite", Proof: digest},
		"knock":        JoinRequest{Cluster: "bafy", Record: []byte("a sealed record")},
		"welcome":      JoinResponse{Founding: []byte("a founding record"), Addresses: [][]byte{[]byte("signed peer record")}},
	} {
		b, err := cbor.Marshal(v)
		if err != nil {
			t.Fatalf("encode %s: %v", name, err)
		}
		if err := cbor.Check(b); err != nil {
			t.Errorf("check the encoding of %s: %v", name, err)
		}

		path := filepath.Join("testdata", name+".hex")
		if *update {
			if err := os.WriteFile(path, []byte(hex.EncodeToString(b)+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}

		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := hex.EncodeToString(b) + "\n"; got != string(want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestUnknownFieldsAreIgnored(t *testing.T) {
	b, err := cbor.Marshal(map[string]any{"g": map[string]any{"n": uint64(1), "h": []any{}, "c": uint64(0), "d": make([]byte, 32), "new": "x"}, "newer": []any{uint64(1)}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := decode[Message](b)
	if err != nil || m.Heartbeat == nil || m.Heartbeat.Number != 1 {
		t.Errorf("got %+v, %v", m, err)
	}
}
