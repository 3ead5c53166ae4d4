package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// TestMembersWithTheSameName checks that the user can choose one of two members that have
// the same name.
func TestMembersWithTheSameName(t *testing.T) {
	var lines, ends []string
	for range 2 {
		key, err := identity.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		line, err := api.Marshal(api.Peer{Peer: pinset.Peer{ID: key.ID(), Name: "attic", State: "active", Agrees: true}})
		if err != nil {
			t.Fatal(err)
		}
		id := key.ID().String()
		lines = append(lines, string(line))
		ends = append(ends, id[len(id)-6:])
	}

	evicted := ""
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/rights":
			var change struct{ Member string }
			_ = json.NewDecoder(r.Body).Decode(&change)
			evicted += change.Member
			fmt.Fprintln(w, "{}")
		case r.URL.Path == "/peers":
			fmt.Fprintln(w, strings.Join(lines, "\n"))
		default:
			fmt.Fprintln(w, "{}")
		}
	}))
	defer srv.Close()

	run := func(args ...string) (int, string) {
		var out strings.Builder
		code := Run(t.Context(), append([]string{"pinfold", "--api", srv.URL}, args...), Streams{Out: &out, Err: &out})
		return code, out.String()
	}
	switch code, out := run("peers", "evict", "attic"); {
	case code != 2:
		t.Errorf("exit code = %d, want 2: %s", code, out)
	case !strings.Contains(out, ends[0]+"  offline"):
		t.Errorf("output = %q, want %q in it", out, ends[0]+"  offline")
	case !strings.Contains(out, ends[1]+"  offline"):
		t.Errorf("output = %q, want %q in it", out, ends[1]+"  offline")
	case evicted != "":
		t.Errorf("evicted = %q, want none", evicted)
	}

	if code, out := run("peers", "evict", ends[1]); code != 0 || !strings.HasSuffix(evicted, ends[1]) {
		t.Errorf("exit code %d, evicted %q: %s", code, evicted, out)
	}
}

// TestFollowEventsWhileThePeerRestarts checks that `pinfold events --follow` continues
// with the next event after the peer has restarted.
func TestFollowEventsWhileThePeerRestarts(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if after := r.URL.Query().Get("after"); after != "" {
			fmt.Fprintf(w, `{"id": 8, "text": "after %s"}`+"\n", after)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		}
		fmt.Fprintln(w, `{"id": 7, "text": "before"}`) // the peer stops after this event
	}))
	defer srv.Close()

	var errs strings.Builder
	out := writerFunc(func(p []byte) (int, error) {
		if strings.Contains(string(p), "after 7") {
			stop()
		}
		return len(p), nil
	})

	Run(ctx, []string{"pinfold", "--api", srv.URL, "events", "--follow"}, Streams{Out: out, Err: &errs})
	if t.Context().Err() != nil || !strings.Contains(errs.String(), "waiting until it runs again") {
		t.Errorf("it says %q", errs.String())
	}
}

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(p []byte) (int, error) { return w(p) }

// TestAnswersOfOtherPeers checks how commands print the responses of a peer with a Kubo
// node.
func TestAnswersOfOtherPeers(t *testing.T) {
	var members []string
	var node peer.ID
	for n := range 3 {
		key, err := identity.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		if n != 1 { // the first two members share a node
			node = key.ID()
		}
		line, err := api.Marshal(api.Peer{Peer: pinset.Peer{ID: key.ID(), Name: "attic", Used: uint64(n+1) * 1e6, IPFS: pinset.NodeID{Peer: node, Agent: "kubo/0.42.0"}}})
		if err != nil {
			t.Fatal(err)
		}
		members = append(members, string(line))
	}

	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/peers":
			fmt.Fprintln(w, strings.Join(members, "\n"))
		case "/id":
			fmt.Fprintln(w, members[0])
		case "/ipfs/verify":
			fmt.Fprintln(w, `{"peer_map":{"x":{"keys":[{"key":"bafkqabtimvwgy3yk"}],"time":"2026-01-15T12:00:00Z","bytes":5000}}}`)
		default:
			fmt.Fprintln(w, "{}")
		}
	}))
	defer srv.Close()

	for command, want := range map[string]string{
		"peers":         " 5 MB used", // of the first two members, only the larger value counts
		"verify":        "ipfs repo verify --heal",
		"verify --wide": "read all blocks (5 kB on the disk), 1 block damaged",
		"verify --json": `{"bytes":5000,"complete":true,"damaged":["bafkqabtimvwgy3yk"],"time":"2026-01-15T12:00:00Z"}`,
	} {
		var out strings.Builder
		if code := Run(t.Context(), strings.Fields("pinfold --api "+srv.URL+" "+command), Streams{Out: &out, Err: &out}); (code != 0) != (command != "peers") || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d: %s", command, code, out.String())
		}
	}
}
