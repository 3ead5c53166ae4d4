//go:build secondtier

package tracker

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// fakeKubo is a fake Kubo RPC server that can misbehave. If misbehave returns true, it has
// handled the request.
type fakeKubo struct {
	mu        sync.Mutex
	pins      map[string]string // name of each pin, by CID
	calls     map[string]int
	twice     []string // CIDs that were pinned again under the same name
	misbehave func(l *fakeKubo, w http.ResponseWriter, r *http.Request, call string, c string) bool
}

func (l *fakeKubo) behave(f func(l *fakeKubo, w http.ResponseWriter, r *http.Request, call string, c string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.misbehave = f
}

func (l *fakeKubo) pinned(c string) (name string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	name, ok = l.pins[c]
	return name, ok
}

func (l *fakeKubo) pinnedTwice() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.twice)
}

func (l *fakeKubo) called(call string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls[call]
}

func (l *fakeKubo) pin(c, name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pins[c] == name {
		l.twice = append(l.twice, c)
	}
	l.pins[c] = name
}

func (l *fakeKubo) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	call := strings.TrimPrefix(r.URL.Path, "/api/v0/")
	q := r.URL.Query()
	c := q.Get("arg")
	l.mu.Lock()
	l.calls[call]++
	misbehave := l.misbehave
	l.mu.Unlock()
	w.Header().Set("Trailer", "X-Stream-Error")
	if misbehave != nil && misbehave(l, w, r, call, c) {
		return
	}

	refuse := func(text string) {
		w.WriteHeader(http.StatusInternalServerError)
		_ = json.NewEncoder(w).Encode(map[string]any{"Message": text, "Code": 0, "Type": "error"})
	}
	name, ok := l.pinned(c)
	switch call {
	case "version":
		io.WriteString(w, `{"Version":"0.42.0"}`+"\n")
	case "repo/stat":
		io.WriteString(w, `{"RepoSize":1000,"StorageMax":1000000000000}`+"\n")
	case "pin/ls":
		if c == "" && q.Get("type") == "recursive" {
			l.list(w)
		} else if c != "" && ok && q.Get("type") == "recursive" {
			fmt.Fprintf(w, `{"Cid":%q,"Name":%q,"Type":"recursive"}`+"\n", c, name)
		} else if c != "" {
			refuse(fmt.Sprintf("path '%s' is not pinned", c))
		}
	case "pin/add":
		l.pin(c, q.Get("name"))
		fmt.Fprintf(w, `{"Progress":1,"Bytes":100}`+"\n"+`{"Pins":[%q]}`+"\n", c)
	case "pin/rm":
		if !ok {
			refuse("not pinned or pinned indirectly")
			return
		}
		l.mu.Lock()
		delete(l.pins, c)
		l.mu.Unlock()
		fmt.Fprintf(w, `{"Pins":[%q]}`+"\n", c)
	case "block/stat":
		fmt.Fprintf(w, `{"Key":%q,"Size":100}`+"\n", c)
	case "dag/stat":
		io.WriteString(w, `{"UniqueBlocks":1,"TotalSize":100}`+"\n")
	default:
		refuse("not here")
	}
}

func (l *fakeKubo) list(w io.Writer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c, name := range l.pins {
		fmt.Fprintf(w, `{"Cid":%q,"Name":%q,"Type":"recursive"}`+"\n", c, name)
	}
}

// fakeKuboRig is a tracker that uses the real Kubo client with a fakeKubo.
type fakeKuboRig struct {
	*rig
	liar   *fakeKubo
	srv    *httptest.Server
	client *countingClient
}

// countingClient is a Kubo client that counts failed pin requests.
type countingClient struct {
	*ipfsclient.Client
	failedPins atomic.Int64
}

func (h *countingClient) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	err := h.Client.Pin(ctx, c, opts)
	if err != nil {
		h.failedPins.Add(1)
	}
	return err
}

func newFakeKuboRig(t *testing.T) *fakeKuboRig {
	l := &fakeKubo{pins: map[string]string{}, calls: map[string]int{}}
	srv := httptest.NewServer(l)
	client, err := ipfsclient.New(ipfsclient.Config{API: srv.URL, IdleTimeout: 300 * time.Millisecond, SlowIdleTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}

	r := &fakeKuboRig{rig: newRig(t), liar: l, srv: srv, client: &countingClient{Client: client}}

	r.deps = func(d *Deps) { d.Node = r.client }
	r.start()
	t.Cleanup(func() {
		r.stop()
		srv.CloseClientConnections()
		srv.Close()
	})
	return r
}

// await retries the item until its status is as expected.
func (r *fakeKuboRig) await(what string, ok func(pinset.Local) bool, c cid.Cid) {
	r.t.Helper()
	until(r.t, what, func() bool {
		if err := r.RecoverAll(context.Background()); err != nil {
			r.t.Fatal(err)
		}
		return ok(r.status(c))
	})
}

func is(s pinset.Status) func(pinset.Local) bool {
	return func(l pinset.Local) bool { return l.Status == s }
}

func failsWith(s pinset.Status, text string) func(pinset.Local) bool {
	return func(l pinset.Local) bool { return l.Status == s && strings.Contains(l.Error, text) }
}

type misbehaviour = func(l *fakeKubo, w http.ResponseWriter, r *http.Request, call string, c string) bool

// on returns a misdeed that only affects requests to one endpoint.
func on(call string, f func(l *fakeKubo, w http.ResponseWriter, r *http.Request, c string)) misbehaviour {
	return func(l *fakeKubo, w http.ResponseWriter, r *http.Request, at string, c string) bool {
		if at == call {
			f(l, w, r, c)
		}
		return at == call
	}
}

func trailer(text string, lines ...string) func(*fakeKubo, http.ResponseWriter, *http.Request, string) {
	return func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, _ string) {
		for _, line := range lines {
			io.WriteString(w, line+"\n")
			w.(http.Flusher).Flush()
		}
		w.Header().Set("X-Stream-Error", text)
	}
}

// hangUp closes the connection without an answer.
func hangUp(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err == nil {
		conn.Close()
	}
}

// Kubo misbehaves in different ways when it is asked to pin. The tracker reports the
// correct status each time. Once Kubo behaves correctly, the item is pinned exactly once.
func TestKuboMisbehavesWhenItPins(t *testing.T) {
	tiertest.Second(t, "waits for retries over real HTTP")
	t.Parallel()
	for _, tc := range []struct {
		name string
		bad  misbehaviour
		says func(pinset.Local) bool
		away bool // whether the node counts as offline
		// again allows a second pin request. It is for cases in which Kubo pins after the client
		// has given up, so that the client may ask again first.
		again bool
	}{
		{"200 and nothing", on("pin/add", func(*fakeKubo, http.ResponseWriter, *http.Request, string) {}), nil, true, false},
		{"200 and a page", on("pin/add", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, _ string) {
			io.WriteString(w, "<html>It works!</html>")
		}), nil, true, false},
		{"an error in the trailer", on("pin/add", trailer("pin: merkledag: not found", `{"Progress":3,"Bytes":9}`)),
			failsWith(pinset.StatusPinError, "merkledag: not found"), false, false},
		{"pinned, and an error in the trailer", on("pin/add", trailer("pin: the disk is full", `{"Pins":["x"]}`)),
			failsWith(pinset.StatusPinError, "the disk is full"), false, false},
		{"an error", on("pin/add", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, _ string) {
			w.WriteHeader(http.StatusInternalServerError)
			io.WriteString(w, `{"Message":"pin: not today","Code":0,"Type":"error"}`)
		}), failsWith(pinset.StatusPinError, "not today"), false, false},
		{"it restarts under way", on("pin/add", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, _ string) { hangUp(w) }), nil, true, false},
		{"its answer is lost", on("pin/add", func(l *fakeKubo, w http.ResponseWriter, r *http.Request, c string) {
			l.pin(c, r.URL.Query().Get("name"))
			hangUp(w)
		}), is(pinset.StatusPinned), false, true},
		{"it hangs when asked to pin", on("pin/add", func(_ *fakeKubo, _ http.ResponseWriter, r *http.Request, _ string) { <-r.Context().Done() }),
			failsWith(pinset.StatusPinError, "no response in time"), false, false},
		{"it does it late", on("pin/add", func(l *fakeKubo, _ http.ResponseWriter, r *http.Request, c string) {
			<-r.Context().Done() // until the client gives up
			l.pin(c, r.URL.Query().Get("name"))
		}), is(pinset.StatusPinned), false, true},
		{"it hangs when asked what is pinned", on("pin/ls", func(_ *fakeKubo, _ http.ResponseWriter, r *http.Request, _ string) { <-r.Context().Done() }), nil, true, false},
		{"it answers for another CID", on("pin/ls", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, c string) {
			fmt.Fprintf(w, `{"Cid":%q,"Name":"","Type":"recursive"}`+"\n", testCID(77))
		}), nil, true, false},
		{"all that it has is pinned, it says", on("pin/ls", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, c string) {
			io.WriteString(w, "{}\n")
		}), nil, true, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newFakeKuboRig(t)
			r.liar.behave(tc.bad)
			c := testCID(1)
			r.sets.pin(pinAt(c, "x"))
			if tc.away {
				until(t, "it counts as away", func() bool {
					h := r.Health()
					return len(h) > 0 && h[0].Code == "ipfs-offline"
				})
			}
			if tc.says != nil {
				r.await("it is said", tc.says, c)
			}
			if _, there := r.liar.pinned(c.String()); !there && (r.status(c).Status == pinset.StatusPinned || r.Report().Items > 0) {
				t.Errorf("said to be pinned: %+v", r.status(c))
			}

			failed := r.client.failedPins.Load()
			r.liar.behave(nil)
			r.await("pinned when it is honest", is(pinset.StatusPinned), c)
			failed = r.client.failedPins.Load() - failed // requests can time out if the machine is very busy
			if name, _ := r.liar.pinned(c.String()); name != r.PinName("x") {
				t.Errorf("pinned as %q", name)
			}
			if twice := r.liar.pinnedTwice(); len(twice) > 0 && failed == 0 && !tc.again {
				t.Errorf("pinned twice: %v", twice)
			}
		})
	}
}

// Kubo misbehaves when it is asked to unpin. The tracker retries until the pin is gone.
func TestKuboMisbehavesWhenItUnpins(t *testing.T) {
	tiertest.Second(t, "waits for retries over real HTTP")
	t.Parallel()
	for _, tc := range []struct {
		name string
		bad  misbehaviour
	}{
		{"200 without effect", on("pin/rm", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, c string) {
			fmt.Fprintf(w, `{"Pins":[%q]}`+"\n", c)
		})},
		{"an error in the trailer", on("pin/rm", trailer("pin: not today"))},
		{"it hangs", on("pin/rm", func(_ *fakeKubo, _ http.ResponseWriter, r *http.Request, _ string) { <-r.Context().Done() })},
		{"it restarts under way", on("pin/rm", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request, _ string) { hangUp(w) })},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newFakeKuboRig(t)
			c := testCID(1)
			r.sets.pin(pinAt(c, "x"))
			r.await("pinned", is(pinset.StatusPinned), c)
			r.liar.behave(tc.bad)
			r.sets.unpin(c, "")
			until(t, "it was asked to let go", func() bool { return r.liar.called("pin/rm") > 0 })
			until(t, "and again", func() bool {
				_ = r.RecoverAll(t.Context())
				if l := r.status(c); l.Status == pinset.StatusUnpinned {
					t.Errorf("said to be unpinned: %+v", l)
					return true
				}
				return r.liar.called("pin/rm") > 1
			})

			r.liar.behave(nil)
			r.await("unpinned when it is honest", is(pinset.StatusUnpinned), c)
			if name, there := r.liar.pinned(c.String()); there {
				t.Errorf("still pinned as %q", name)
			}
		})
	}
}

// If a list of pins is incomplete, the tracker does not treat the missing pins as lost.
// It first asks the node about each of them.
func TestKuboMisbehavesWhenItLists(t *testing.T) {
	tiertest.Second(t, "waits for retries over real HTTP")
	t.Parallel()
	for _, tc := range []struct {
		name string
		list func(*fakeKubo, http.ResponseWriter, *http.Request)
	}{
		{"an empty list", func(*fakeKubo, http.ResponseWriter, *http.Request) {}},
		{"an error in the trailer", func(l *fakeKubo, w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Stream-Error", "pin: index is broken")
		}},
		{"it breaks off", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request) { hangUp(w) }},
		{"it breaks off in a line", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"Cid":"baf`) }},
		{"it hangs", func(_ *fakeKubo, _ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }},
		{"an error", func(_ *fakeKubo, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newFakeKuboRig(t)
			for i := range uint64(5) {
				r.sets.pin(pinAt(testCID(i), "x"))
			}

			until(t, "all pinned", func() bool { return r.Report().Items == 5 && r.Report().Ready })
			before := r.liar.called("pin/add")
			r.liar.behave(func(l *fakeKubo, w http.ResponseWriter, req *http.Request, call, c string) bool {
				if call != "pin/ls" || c != "" || req.URL.Query().Get("type") != "recursive" {
					return false
				}
				tc.list(l, w, req)
				return true
			})

			lists := r.liar.called("pin/ls")
			until(t, "swept", func() bool {
				_ = r.RecoverAll(t.Context())
				return r.liar.called("pin/ls") > lists+8
			})
			r.liar.behave(nil)
			until(t, "all is well", func() bool {
				_ = r.RecoverAll(t.Context())
				return r.Report().Items == 5 && len(r.Report().Missing) == 0 && len(r.Health()) == 0
			})
			if n := r.liar.called("pin/add") - before; n > 0 || r.liar.called("pin/rm") > 0 {
				t.Errorf("%d pins asked for, %d removals", n, r.liar.called("pin/rm"))
			}
		})
	}
}
