//go:build secondtier

package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// atWork returns the stacks of all goroutines that work on a request: its handler, and
// those that read its body or store its blocks.
func atWork() (out []string) {
	buf := make([]byte, 8<<20)
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		for _, part := range []string{"/httpproxy.(*call)", "/httpproxy.(*body)", "/httpproxy.handler", "/ipfsnode.(*adder)", "/ipfsnode.(*writer)"} {
			if strings.Contains(stack, part) {
				out = append(out, stack)
				break
			}
		}
	}
	return out
}

// idle returns an error if a request is still running.
func idle() error {
	if at := atWork(); len(at) > 0 {
		return errors.New(strings.Join(at, "\n\n"))
	}
	return nil
}

// A client that disconnects during a request leaves no goroutine and no pin, except that a
// pin/add stays in the pinset.
func TestDisconnectLeavesNothingBehind(t *testing.T) {
	const half = "half of it"
	carHalf := car[:len(car)-4]
	calls := []struct {
		name, path string
		body       string // of a form's file, whose end does not come; "": none
		claims     bool   // it leaves one, of the CID that nobody has
	}{
		{"a pin", "pin/add?arg=" + world, "", true},
		{"a pin with progress", "pin/add?progress=true&arg=" + world, "", true},
		{"an update", "pin/update?unpin=false&arg=KEPT&arg=" + world, "", true},
		{"an add", "add?progress=true", half, false},
		{"an add in a directory of its own", "add?wrap-with-directory=true", half, false},
		{"blocks", "block/put?pin=true", half, false},
		{"an import", "dag/import", carHalf, false},
		{"a dag", "dag/put?pin=true", `{"a":`, false},
		{"what goes on to Kubo", "refs?recursive=true&arg=" + world, "", false},
		{"data that nobody has", "cat?arg=" + world, "", false},
		{"a block that nobody has", "block/get?arg=" + world, "", false},
	}

	overBoth(t, func(t *testing.T, p *peer) {
		kept := pinned(t, p, "kept")
		for _, tc := range calls {
			t.Run(tc.name, func(t *testing.T) {
				for range 3 {
					leave(t, p, strings.Replace(tc.path, "KEPT", kept, 1), tc.body, tc.claims)
					kubotest.Eventually(t, testTimeout, "nothing runs any more", idle)
				}
				want := []string{kept}
				if tc.claims {
					want = []string{world, kept}
				}
				mustHold(t, p, want...)
				if r := ask(t, p.api, request{path: "pin/rm?arg=" + world}); tc.claims != (r.status == http.StatusOK) {
					t.Errorf("the claim goes: %d %s", r.status, r.body)
				}
			})
		}
	})
}

// leave sends a request and disconnects while the peer works on it, but after it has
// changed the pinset.
func leave(t *testing.T, p *peer, path, body string, claims bool) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out, answer := upload(t, ctx, p, path)
	over := make(chan struct{})
	go func() {
		defer close(over)
		if r, err := answer(); err == nil {
			_, _ = io.Copy(io.Discard, r.Body) // it is cut off
			r.Body.Close()
		}
	}()

	go func() {
		if body == "" {
			_, _ = io.WriteString(out, "--b--\r\n") // as ipfs sends one with every call
			out.Close()
			return
		}
		fmt.Fprintf(out, partHead, 1)
		_, _ = io.WriteString(out, body)
	}()

	kubotest.Eventually(t, testTimeout, "it is at work", func() error {
		select {
		case <-over:
			return nil
		default:
		}
		if len(atWork()) == 0 {
			return errors.New("nothing is")
		}
		if claims && !slices.Contains(pinsOf(t, p), world) {
			return errors.New("no claim")
		}
		return nil
	})

	cancel()
	out.CloseWithError(errors.New("gone"))
	<-over
}

// pinned adds and pins a text and returns its CID.
func pinned(t *testing.T, p *peer, text string) string {
	t.Helper()
	k := bring(t, p, text)
	if r := ask(t, p.api, request{path: "pin/add?arg=" + k}); r.status != http.StatusOK {
		t.Fatalf("pin/add answers %d %s, want 200", r.status, r.body)
	}
	return k
}

// mustHold checks the pinset and the pins of Kubo.
func mustHold(t *testing.T, p *peer, want ...string) {
	t.Helper()
	have := pinsOf(t, p)
	slices.Sort(have)
	if !slices.Equal(have, want) {
		t.Errorf("the pinset is %v, want %v", have, want)
	}
	if p.kubo == "" {
		return
	}

	kubotest.Eventually(t, testTimeout, "Kubo has pinned what the cluster has", func() error {
		r := ask(t, p.kubo, request{path: "pin/ls?stream=true&type=recursive"})
		for line := range strings.Lines(r.body) {
			var at struct{ Cid string }
			if err := json.Unmarshal([]byte(line), &at); err != nil {
				return err
			}
			w, _ := wrapper.Parse(cid.MustParse(at.Cid))
			if at.Cid != emptied && !slices.Contains(want, w.Item.String()) { // a new repository pins that
				return errors.New(at.Cid)
			}
		}
		return nil
	})
}

// pinsOf returns the pinset, including pins without data.
func pinsOf(t *testing.T, p *peer) (all []string) {
	t.Helper()
	for pin, err := range restclient.New(p.dir.Socket(), "").Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, pin.CID.String())
	}
	return all
}
