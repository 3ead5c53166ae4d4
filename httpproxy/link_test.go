package httpproxy

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// northCluster is a fake cluster with pins of several owners. Its IPFS node is a fake
// Kubo, which answers every request with the same text.
type northCluster struct {
	flat
	fakePinner
	kubo string
	sent []string // commands that Kubo has received

	suspects []string
	failure  string // error that Kubo sends after the data, or ""
	quota    uint64
	nodeErr  error // error of the IPFS node, or nil
	refused  error // why the link may not be used, or nil
}

// brokenNode is an IPFS node that answers with an error.
type brokenNode struct {
	Node
	err error
}

func (n brokenNode) Identity(context.Context) (pinset.NodeID, error) { return pinset.NodeID{}, n.err }

func (n *northCluster) Status(_ context.Context, k cid.Cid, _ bool) (pinset.Summary, error) {
	s := pinset.Summary{CID: k, Copies: 1}
	for _, p := range n.pins {
		if p.CID.Equals(k) {
			s.Pins = append(s.Pins, p)
		}
	}
	return s, nil
}

func (n *northCluster) Open(context.Context, string) (files.Node, error) {
	return nil, errors.New("no such file")
}

func (n *northCluster) CheckingReader(context.Context, string, bool) ipld.DAGService { return nil }

func (n *northCluster) RemoteReader(context.Context, string) ipld.DAGService { return nil }

func (n *northCluster) Suspect(_ context.Context, path string) { n.suspects = append(n.suspects, path) }

func (n *northCluster) ConnectForPath(context.Context, string) {}

func (n *northCluster) Owned(context.Context, string) (pinset.Amount, uint64, error) {
	return pinset.Amount{Bytes: 1000}, 1000, nil
}

func (n *northCluster) Forward(_ context.Context, command, _ string, _ http.Header, body io.Reader, _ bool) (*http.Response, error) {
	if body != nil {
		_, _ = io.Copy(io.Discard, body)
	}
	n.sent = append(n.sent, command)
	return &http.Response{StatusCode: http.StatusOK, Trailer: http.Header{errorTrailer: {n.failure}}, Body: io.NopCloser(strings.NewReader(n.kubo))}, nil
}

// ask sends a request as a peer of the cluster "south".
func (n *northCluster) ask(path string, body io.Reader, contentType string) *httptest.ResponseRecorder {
	return send(n.server(), path, body, contentType)
}

func (n *northCluster) server() *Server {
	s := &Server{log: discard(), tasks: wait.NewTasks(), deps: Deps{Cluster: n, Pinner: n, Node: brokenNode{err: n.nodeErr}, Kubo: n, AuthorisePeer: func(context.Context, peer.ID) (httpserver.Grant, error) {
		return httpserver.Grant{User: "south", Owner: "south", Link: true, Quota: n.quota, Scopes: []pinset.Scope{pinset.ScopeRead, pinset.ScopePin, pinset.ScopeAdd}}, n.refused
	}}}
	s.cfg = Config{ClusterName: "north", Member: func() string { return "alice" }}
	s.commands = s.commandTable()
	return s
}

func send(s *Server, path string, body io.Reader, contentType string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("POST", "http://localhost/api/v0/"+path, body)
	r.RemoteAddr = "12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf"
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("User-Agent", "pinfold")
	w := httptest.NewRecorder()
	handler{s, httpserver.Rules{Peers: true, Remote: true, Port: "none"}}.ServeHTTP(w, r)
	return w
}

func newNorth() *northCluster {
	n := &northCluster{}
	n.progress.Done = true
	for i, owner := range []string{"south", "south", "west"} {
		k, _ := cid.V1Builder{Codec: cid.Raw, MhType: 0x12}.Sum([]byte{byte(i)})
		p := pinset.Pin{CID: k, Owner: owner}
		_ = setNodePin(&p, "pinfold-abc film", "") // it fails only for invalid metadata
		n.pins = append(n.pins, p)
	}
	return n
}

// The other cluster recognizes its pins by their names. It never removes a pin that has
// another name.
func TestLinkedClusterFindsItsPinsByName(t *testing.T) {
	n := newNorth()
	for _, path := range []string{
		"pin/ls?type=recursive&names=true&stream=true&arg=" + n.pins[0].CID.String(),
		"pin/ls?type=recursive&names=true&stream=true&arg=" + n.pins[0].CID.String() + "&arg=" + n.pins[1].CID.String(),
		"pin/ls?type=recursive&names=true&stream=true",
	} {
		w := n.ask(path, nil, "")
		lines := strings.Count(w.Body.String(), "\n")
		if lines == 0 || strings.Count(w.Body.String(), `"Name":"pinfold-abc film"`) != lines {
			t.Errorf("%s answers %d %s, want the name of the pin in each line", path, w.Code, w.Body)
		}
	}
}

func TestLinkedClusterCanPinOneBlockWithAName(t *testing.T) {
	n := newNorth()
	k := below(n.pins[0].CID).String()
	if w := n.ask("pin/add?recursive=false&name=pinfold-abc+poster&arg="+k, nil, ""); w.Code != http.StatusOK {
		t.Fatalf("pin/add answers %d %s, want 200", w.Code, w.Body)
	}

	n.pins = n.pinned
	w := n.ask("pin/ls?type=direct&names=true&stream=true&arg="+k, nil, "")
	if want := `{"Cid":"` + k + `","Name":"pinfold-abc poster","Type":"direct"}` + "\n"; w.Body.String() != want {
		t.Errorf("%d %s, want %s", w.Code, w.Body, want)
	}
	if p := n.pins[len(n.pins)-1]; p.Name != "poster" || p.Owner != "south" || p.Mode != pinset.Direct {
		t.Errorf("the pin is %+v", p)
	}
}

func TestLinkedClusterSeesOnlyItsOwnPins(t *testing.T) {
	n := newNorth()
	n.kubo = `{"Cid":"` + below(n.pins[2].CID).String() + `","Type":"indirect"}` + "\n"
	for _, path := range []string{"pin/ls", "pin/ls?type=indirect", "pin/ls?type=all&stream=true"} {
		if w := n.ask(path, nil, ""); w.Code != http.StatusOK || strings.Contains(w.Body.String(), "indirect") || strings.Contains(w.Body.String(), n.pins[2].CID.String()) {
			t.Errorf("%s answers %d %s, want 200 without indirect pins and those of others", path, w.Code, w.Body)
		}
	}
}

func TestLinkedClusterCannotReadMFS(t *testing.T) {
	for _, path := range []string{"/", "/secret", "/ipfs/../secret", "/ipfs/..", "/ipfs/a/../../secret", "//secret"} {
		n := newNorth()
		if w := n.ask("files/stat?arg="+path, nil, ""); w.Code != http.StatusForbidden || len(n.sent) > 0 {
			t.Errorf("files/stat of %s answers %d %s after %d requests to the node, want 403 after none", path, w.Code, w.Body, len(n.sent))
		}
	}
}

// The other cluster has its own limit on mass removal. A second limit here would keep pins
// that nobody needs.
func TestLinkedClusterMayRemoveAllItsPins(t *testing.T) {
	n := newNorth()
	if w := n.ask("pin/rm?arg="+n.pins[0].CID.String(), nil, ""); w.Code != http.StatusOK || len(n.removed) != 1 || !n.removed[0].Force {
		t.Errorf("its own pin: %d %s, %+v", w.Code, w.Body, n.removed)
	}
	n.ask("pin/rm?arg="+n.pins[2].CID.String(), nil, "")
	if len(n.removed) != 2 || n.removed[1].Owner != "south" {
		t.Errorf("the CID of another cluster: removals = %+v, want that of south's pin", n.removed)
	}
}

// A small block can be the root of a DAG that is larger than the quota. Only pin/add checks
// the size of the whole DAG.
func TestLinkedClusterPinsOnlyWithPinAdd(t *testing.T) {
	n := newNorth()
	n.kubo = `{"Key":"` + n.pins[0].CID.String() + `","Size":1}` + "\n"
	body := "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\nContent-Type: application/octet-stream\r\n\r\nx\r\n--b--\r\n"
	contentType := "multipart/form-data; boundary=b"
	if w := n.ask("block/put?pin=true", strings.NewReader(body), contentType); w.Code != http.StatusForbidden {
		t.Errorf("with a pin: %d %s", w.Code, w.Body)
	}
	if w := n.ask("block/put", strings.NewReader(body), contentType); w.Code != http.StatusOK {
		t.Errorf("without a pin: %d %s", w.Code, w.Body)
	}
}

// Each kind of error has a status of its own, so that the other cluster knows what to do.
func TestErrorsForLinkedCluster(t *testing.T) {
	full := fakePinner{progress: pinner.Progress{Failure: pinset.Errorf(pinset.KindRefused, "no member has enough space")}}
	for _, tc := range []struct {
		name    string
		cluster northCluster
		request string
		status  int
		text    string
	}{
		{"not pinned", northCluster{}, "pin/ls?type=recursive&arg=", 500, "is not pinned"},
		{"removal of an unknown pin", northCluster{fakePinner: fakePinner{err: pinset.NotFound("no pin")}}, "pin/rm?arg=", 500, "not pinned or pinned indirectly"},
		{"no provider", northCluster{}, "pin/add?timeout=10ms&arg=", 500, "deadline exceeded"},
		{"all members are full", northCluster{fakePinner: full}, "pin/add?arg=", 507, "no member has enough space"},
		{"removed link", northCluster{refused: pinset.Errorf(pinset.KindUnauthorised, "an admin has removed the link")}, "version?arg=", 401, "an admin has removed the link"},
		{"forbidden command", northCluster{}, "shutdown?arg=", 403, "members of other clusters may not use this command"},
		{"the IPFS node is off", northCluster{nodeErr: pinset.Errorf(pinset.KindUnavailable, "connection refused")}, "version?arg=", 503, "the IPFS node of alice does not work: connection refused"},
		{"the quota is used up", northCluster{quota: 1000}, "pin/add?arg=", 429, "the quota of 1 kB for south is used up (remove something"},
	} {
		w := tc.cluster.ask(tc.request+below(held).String(), nil, "")
		if w.Code != tc.status || !strings.Contains(w.Body.String(), tc.text) {
			t.Errorf("%s: %d %s, want %d %s", tc.name, w.Code, w.Body, tc.status, tc.text)
		}
		if retry := w.Header().Get("Retry-After"); (retry != "") != (tc.status == http.StatusTooManyRequests) {
			t.Errorf("%s: Retry-After is %q", tc.name, retry)
		}
	}
}

// The first request was interrupted, but the members fetched the data anyway.
func TestQuotaDoesNotRemoveCompletePin(t *testing.T) {
	complete := pinset.Summary{CID: held, Copies: 1, Pins: []pinset.Pin{{CID: held, Size: 60}}}
	n := &fakePinner{progress: pinner.Progress{Status: complete, Done: true}}
	c := &call{s: &Server{deps: Deps{Pinner: n}}, grant: httpserver.Grant{Owner: "south", Quota: 100}}
	c.s.quotas.end(c.s.quotas.start("south", held, 50), false, false)
	if err := c.waitForUpload(t.Context(), held, oneCopy); err != nil || len(n.revoked) > 0 {
		t.Errorf("%v, revoked %v", err, n.revoked)
	}
}

// If several pins together exceed the quota, the oldest ones succeed.
func TestParallelPinsShareTheQuota(t *testing.T) {
	var q linkQuotas
	first, second := q.start("south", cid.Undef, 100), q.start("south", held, 100)
	other := q.start("west", held, 100)
	for _, tc := range []struct {
		owner string
		run   *quotaRequest
		size  uint64
		fits  bool
	}{
		{"south", second, 60, true}, {"south", first, 60, true}, {"south", second, 61, false}, {"south", first, 100, true}, {"west", other, 100, true},
	} {
		if got := q.fits(tc.run, tc.size); got != tc.fits {
			t.Errorf("%s, %d bytes: fits is %v", tc.owner, tc.size, got)
		}
	}

	third := q.start("south", cid.Undef, 100)
	q.end(second, false, false)
	if q.start("south", held, 0) != second {
		t.Error("a repeated request has no limit")
	}

	q.end(second, false, true)
	if q.start("south", held, 0) != nil {
		t.Error("a pin that existed before has a limit")
	}

	q.end(first, true, false)
	if q.fits(third, 1000) {
		t.Error("a pin that has ended no longer counts")
	}
	if !q.fits(second, 1000) {
		t.Error("a repeated request is refused although the first one has succeeded")
	}

	q.end(third, false, true)
	q.end(other, true, false)
	if len(q.runs) > 0 {
		t.Errorf("%d owners remain", len(q.runs))
	}
}

// growingCluster finds out after a minute that a new pin has 20 MB.
type growingCluster struct {
	*northCluster
	known time.Time
}

func (n growingCluster) Watch(ctx context.Context, k cid.Cid) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		if err := wait.Sleep(ctx, time.Until(n.known)); err != nil {
			yield(pinset.Summary{}, err)
			return
		}
		yield(pinset.Summary{CID: k, Pins: []pinset.Pin{{CID: k, Owner: "south", Size: 20e6}}}, nil)
	}
}

func TestQuotaHoldsIfClientDoesNotWait(t *testing.T) {
	for _, option := range []string{"pinfold-wait=accepted&timeout=1s", "timeout=1s"} {
		synctest.Test(t, func(t *testing.T) {
			n := &northCluster{quota: 2e6}
			s := n.server()
			s.deps.Cluster = growingCluster{n, time.Now().Add(time.Minute)}
			send(s, "pin/add?"+option+"&arg="+held.String(), nil, "")
			time.Sleep(time.Hour)
			s.tasks.Stop()
			if n.goal.Quorum == pinner.None {
				t.Errorf("%s: the request has waited for no copy", option)
			}
			if len(n.revoked) != 1 {
				t.Errorf("%s: the pin of 20 MB has stayed", option)
			}
		})
	}
}

// restartedCluster has a pin that was accepted before this peer started.
type restartedCluster struct{ growingCluster }

func (restartedCluster) QueryPins(context.Context, pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) { yield(pinset.Pin{CID: held, Owner: "south"}, nil) }
}

func (restartedCluster) Status(context.Context, cid.Cid, bool) (pinset.Summary, error) {
	return pinset.Summary{}, nil
}

func TestQuotaHoldsAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &northCluster{}
		s := n.server()
		s.deps.Cluster = restartedCluster{growingCluster{n, time.Now().Add(time.Minute)}}
		s.deps.Quotas = func() map[string]uint64 { return map[string]uint64{"south": 2e6} }
		s.resumeQuotas(t.Context())
		time.Sleep(time.Hour)
		s.tasks.Stop()
		if len(n.revoked) != 1 {
			t.Error("the pin of 20 MB has stayed")
		}
	})
}

func TestReadThatBreaksOffChecksTheCopy(t *testing.T) {
	for failure, want := range map[string]int{"": 0, "block was not found locally": 1} {
		n := &northCluster{failure: failure}
		n.ask("dag/export?arg="+held.String(), nil, "")
		if len(n.suspects) != want {
			t.Errorf("error %q: checks of %v", failure, n.suspects)
		}
	}
}

func TestQuotaCountsRepeatedUploads(t *testing.T) {
	body := "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\n" + strings.Repeat("x", 900e3) + "\r\n--b--\r\n"
	for _, path := range []string{"block/put", "dag/import?pin-roots=false", "add?pin=false"} {
		s := (&northCluster{quota: 2e6}).server()
		for range 3 {
			send(s, path, strings.NewReader(body), "multipart/form-data; boundary=b")
		}

		if s.quotas.addLoose("south", 900e3, 2e6) {
			t.Errorf("%s: earlier uploads do not count", path)
		}
		pin := s.quotas.start("south", held, 2e6)
		s.quotas.fits(pin, 900e3)
		s.quotas.end(pin, true, false)
		if !s.quotas.addLoose("south", 900e3, 2e6) {
			t.Errorf("%s: data still counts as an upload after it was pinned", path)
		}
	}
}

func TestLinkedClusterCannotDialPrivateAddresses(t *testing.T) {
	for _, addr := range []string{"/ip4/127.0.0.1/tcp/22", "/ip4/192.168.1.1/tcp/80", "/ip6/::ffff:10.0.0.1/tcp/80", "/ip4/169.254.169.254/tcp/80", "/dns4/example.org/tcp/80", "/unix/run/x"} {
		n := newNorth()
		if w := n.ask("swarm/connect?arg="+addr+"/p2p/12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf", nil, ""); w.Code != http.StatusForbidden || len(n.sent) > 0 {
			t.Errorf("swarm/connect to %s answers %d %s after %d requests to the node, want 403 after none", addr, w.Code, w.Body, len(n.sent))
		}
	}
}
