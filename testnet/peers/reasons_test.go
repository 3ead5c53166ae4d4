//go:build secondtier

package peers_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/frontend/web"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/system/inode"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// reasonScene is a cluster in which bob gets a reason, and alice reads it.
type reasonScene struct {
	*daemontest.Rig
	t          *testing.T
	alice, bob *daemontest.Peer
	node       *ipfsclienttest.Fake // of bob
	item       pinset.Pin           // has two copies of 100 MB
}

// reasonCase causes one reason.
type reasonCase struct {
	set    map[string]string // the settings of bob
	node   ipfsclienttest.Config
	wrap   func(*reasonScene) ipfsclient.Node // replaces the node of bob
	join   func(*reasonScene)                 // replaces the usual way in which bob joins
	before func(*reasonScene)                 // runs before the item is pinned
	after  func(*reasonScene)                 // runs ten seconds later

	terminal string // what the terminal prints in place of the reason's words
	isStep   bool   // whether it is a step of a fetch, which status reports do not follow
}

var reasonCases = map[pinset.Reason]reasonCase{
	pinset.ReasonQueued: {set: map[string]string{"tracker.concurrency": "1"}, node: ipfsclienttest.Config{Speed: 100e3}, before: func(s *reasonScene) {
		for i := range 20 {
			s.PinAt(s.alice, 10+i, s.bob.ID(s.t))
		}
	}},
	pinset.ReasonFetching: {node: ipfsclienttest.Config{Speed: 100e3}, isStep: true, terminal: "fetched"},
	pinset.ReasonPaused: {before: func(s *reasonScene) {
		s.expect(s.bob, "starts no new download", "queue", "pause")
		s.expect(s.bob, "paused until you run", "queue")
	}},
	pinset.ReasonHours: {node: ipfsclienttest.Config{Speed: 1e6}, before: func(s *reasonScene) {
		from := time.Now().Add(5 * time.Hour)
		s.run(s.bob, "config", "set", "traffic.schedule", from.Format("15:04-")+from.Add(time.Hour).Format("15:04"))
	}},
	pinset.ReasonTraffic:   {set: map[string]string{"traffic.month": "50MB"}, node: ipfsclienttest.Config{Speed: 1e6}},
	pinset.ReasonLentSpace: {set: map[string]string{"give": "50MB"}},
	pinset.ReasonExtraCopy: {set: map[string]string{"give": "102MB"}, before: func(s *reasonScene) {
		s.item.Replication.Min = 1
		s.item.Include = []peer.ID{s.alice.ID(s.t)}
		s.useDeadData() // its size stays unknown, so it would fit
		s.PinAt(s.alice, 10, s.bob.ID(s.t))
		s.Holders(10, s.bob.ID(s.t))

		// The file does not fit, and bob keeps the space for another attempt.
		file := filepath.Join(s.t.TempDir(), "large")
		daemontest.NoError(s.t, os.WriteFile(file, daemontest.Noise(1, 3e6), 0o600))
		s.try(s.bob, "add", file)
		s.run(s.bob, "gc")
	}},
	pinset.ReasonDiskFull: {node: ipfsclienttest.Config{Disk: 50e6}},
	pinset.ReasonInodes:   {wrap: func(s *reasonScene) ipfsclient.Node { return nodeWithoutInodes{s.node} }},
	pinset.ReasonLowerCluster: {join: func(s *reasonScene) {
		s.bob.Node = nil
		below := s.Elsewhere()
		below.Name = "below"
		lower := below.Join(nil)
		below.SetPolicy("replication", "1")
		s.Add(s.bob, below.Link("above", 0))
		s.run(lower, "config", "set", "give", "50MB")
	}},
	pinset.ReasonSearching: {before: (*reasonScene).useDeadData, isStep: true},
	pinset.ReasonNotFound:  {before: (*reasonScene).useDeadData},
	pinset.ReasonNoNetwork: {before: (*reasonScene).useDeadData, wrap: func(s *reasonScene) ipfsclient.Node { return &publicNode{Node: s.node} }},
	pinset.ReasonUnpinned: {set: map[string]string{"tracker.concurrency": "1"}, node: ipfsclienttest.Config{Speed: 20e6}, after: func(s *reasonScene) {
		for i := range 40 { // keeps the repair waiting
			s.PinAt(s.alice, 10+i, s.bob.ID(s.t))
		}
		time.Sleep(time.Second)
		s.node.Forget(s.item.CID)
		s.run(s.bob, "queue", "recover", s.item.CID.String())
	}},
	pinset.ReasonReadOnly:  {before: func(s *reasonScene) { s.failPins(pinset.ErrReadOnly) }},
	pinset.ReasonFilestore: {before: func(s *reasonScene) { s.failPins(pinset.ErrReference) }},
	pinset.ReasonNodeError: {before: func(s *reasonScene) { s.failPins(errors.New("out of luck")) }},
	pinset.ReasonNodeDown:  {after: func(s *reasonScene) { s.node.Stop() }},
	pinset.ReasonDiskAway: {after: func(s *reasonScene) {
		s.End(s.bob)
		s.bob.Node = s.World.Node() // as if Kubo had made a new repository in the empty mount point
		s.Run(s.bob)
	}},

	pinset.ReasonAwaitsCopies: {before: func(s *reasonScene) { s.Join(map[string]string{"give": "50MB"}) }, after: (*reasonScene).moveToThird},
	pinset.ReasonNewMembers: {after: func(s *reasonScene) {
		s.Join(nil)
		s.moveToThird()
	}},
	pinset.ReasonGrace: {set: map[string]string{"tracker.grace": "1h"}, before: func(s *reasonScene) {
		s.Join(nil)
		s.item.Include = []peer.ID{s.bob.ID(s.t)}
	}, after: (*reasonScene).moveToThird},
	pinset.ReasonUndo: {after: func(s *reasonScene) {
		daemontest.Must(s.alice.Unpin(s.t.Context(), pinset.Removal{CID: s.item.CID, Force: true}))
		s.item.Mode = pinset.Direct
		s.pin()
	}},

	pinset.ReasonTooFewMembers: {terminal: "the cluster has only 2 members", before: func(s *reasonScene) {
		s.item.Replication = pinset.Replication{Min: 3, Max: 3}
	}},
	pinset.ReasonDraining:    {before: func(s *reasonScene) { s.run(s.bob, "drain") }},
	pinset.ReasonNothingLent: {before: func(s *reasonScene) { s.run(s.bob, "config", "set", "give", "0") }},
	pinset.ReasonSharedNode:  {wrap: func(s *reasonScene) ipfsclient.Node { return s.alice.Node }},
	pinset.ReasonTags:        {set: map[string]string{"tags": "ssd"}, before: func(s *reasonScene) { s.item.Tags = []string{"ssd"} }},
	pinset.ReasonTooLarge:    {set: map[string]string{"give": "1GB"}, before: func(s *reasonScene) { s.item.CID = daemontest.SimulatedCID(hugeData) }},
}

// The numbers of the simulated CIDs that do not have 100 MB.
const deadData, hugeData = 2, 3

func TestEveryViewPrintsTheReason(t *testing.T) {
	t.Parallel()
	for _, why := range pinset.Reasons() {
		switch why {
		case pinset.ReasonOffline, pinset.ReasonUnreported, pinset.ReasonDisputed, pinset.ReasonUnfinished, pinset.ReasonWrongPath:
			continue // neither the tracker nor the allocation gives these
		case pinset.ReasonOwnerPin:
			continue // only older members do
		case pinset.ReasonSyncing:
			continue // only a client of Kubo does, which a simulated node is not
		}

		t.Run(why.String(), func(t *testing.T) {
			t.Parallel()
			c, ok := reasonCases[why]
			if !ok {
				t.Fatal("reasonCases has no case that causes this reason")
			}

			daemontest.Simulated(t, func(t *testing.T) {
				s := newReasonScene(t, c)
				err := s.read(why, c)
				for pause := time.Second; err != nil && pause < 2*time.Minute; pause += pause / 3 {
					time.Sleep(pause)
					err = s.read(why, c)
				}
				daemontest.NoError(t, err)
			})
		})
	}
}

func newReasonScene(t *testing.T, c reasonCase) *reasonScene {
	s := &reasonScene{Rig: daemontest.New(t, 0, nil), t: t, item: pinnedTwice(1)}
	s.World.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
		if k == daemontest.SimulatedCID(hugeData) {
			return pinset.Progress{Blocks: 100, Bytes: 20e9}, true
		}
		return pinset.Progress{Blocks: 100, Bytes: 100e6}, k != daemontest.SimulatedCID(deadData)
	}
	s.alice = s.Join(nil)

	s.node = s.World.NodeWith(c.node)
	s.bob = s.Prepare(c.set)
	s.bob.Node = s.node
	if c.wrap != nil {
		s.bob.Node = c.wrap(s)
	}
	if c.join != nil {
		c.join(s)
	} else {
		s.Add(s.bob, "")
	}

	if c.before != nil {
		c.before(s)
	}
	time.Sleep(10 * time.Second)
	s.pin()
	if c.after != nil {
		time.Sleep(10 * time.Second)
		c.after(s)
	}
	return s
}

// read returns an error unless alice sees the reason in each view.
func (s *reasonScene) read(why pinset.Reason, c reasonCase) error {
	id := s.item.CID.String()
	if got := s.run(s.alice, "--json", "status", id); !strings.Contains(strings.ReplaceAll(got, " ", ""), fmt.Sprintf(`"reason":%q`, why)) {
		return fmt.Errorf("the JSON is %s", got)
	}
	if got := s.run(s.alice, "status", id); !strings.Contains(got, cmp.Or(c.terminal, why.Words())) {
		return fmt.Errorf("the terminal says: %s", got)
	}

	words := strings.ToLower(strings.TrimPrefix(why.Words(), "is "))
	if got := s.page("/web/items/" + id); !strings.Contains(strings.ToLower(got), words) {
		return fmt.Errorf("the page lacks %q:\n%s", words, got)
	}

	if got := s.run(s.alice, "status"); isOnFirstScreen(why) && !strings.Contains(got, why.Text("p2")) {
		return fmt.Errorf("the first screen says: %s", got)
	}

	// Lists and sums do not ask bob.
	isReported := why <= pinset.ReasonFilestore && !c.isStep
	if got := s.alice.Daemon.Members().Reports().Why(s.item.CID, s.bob.ID(s.t)); isReported && got != why {
		return fmt.Errorf("the status report says %q", got)
	}
	return nil
}

// isOnFirstScreen reports whether a reason keeps the item from being safe until somebody acts.
func isOnFirstScreen(why pinset.Reason) bool {
	return why.Cure("").Advice != "" && why != pinset.ReasonExtraCopy && why != pinset.ReasonNoNetwork // in these cases, alice finds no data either
}

func (s *reasonScene) pin() { daemontest.Must(clienttest.Pin(s.t.Context(), s.alice, s.item, "")) }

func (s *reasonScene) useDeadData() { s.item.CID = daemontest.SimulatedCID(deadData) }

func (s *reasonScene) failPins(err error) {
	s.node.Break(ipfsclienttest.Faults{Before: func(_ context.Context, c ipfsclienttest.Call) error {
		if c.Op == ipfsclienttest.OpPin {
			return err
		}
		return nil
	}})
}

// moveToThird assigns the copy of bob to the third member.
func (s *reasonScene) moveToThird() {
	s.item.Include = []peer.ID{s.alice.ID(s.t), s.Peers[2].ID(s.t)}
	s.pin()
}

// try runs a command, and returns its output in one line.
func (s *reasonScene) try(p *daemontest.Peer, args ...string) (output string, code int) {
	var out strings.Builder
	streams := cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out}
	code = cli.Run(cli.WithClient(s.t.Context(), p.Client), append([]string{"pinfold", "--api", "peer"}, args...), streams)
	return strings.Join(strings.Fields(out.String()), " "), code
}

// run is like try for a command that must succeed.
func (s *reasonScene) run(p *daemontest.Peer, args ...string) string {
	out, code := s.try(p, args...)
	if code != 0 {
		s.t.Fatalf("the command %s fails: %s", args, out)
	}
	return out
}

func (s *reasonScene) expect(p *daemontest.Peer, want string, args ...string) {
	if got := s.run(p, args...); !strings.Contains(got, want) {
		s.t.Errorf("%s: got %q, want %q", args, got, want)
	}
}

// page returns one of alice's pages.
func (s *reasonScene) page(path string) string {
	return browse(s.t, s.alice, http.MethodGet, path, nil).Body.String()
}

// browse logs in at a peer, and sends a request to its page. In virtual time, a peer has no port for its own.
func browse(t *testing.T, p *daemontest.Peer, method, path string, form url.Values) *httptest.ResponseRecorder {
	server := web.New(web.Config{
		API:      p.WithDecryption(true),
		Log:      slog.New(slog.DiscardHandler),
		Addrs:    func() []string { return []string{"http://127.0.0.1"} },
		AddToken: func(_ context.Context, t api.Token, _ string) (string, api.Token, error) { return "token", t, nil },
		Authorise: func(context.Context, string) (httpserver.Grant, error) {
			return httpserver.Grant{Scopes: []pinset.Scope{pinset.ScopeAdmin}}, nil
		},
	})

	login := httptest.NewRecorder()
	server.ServeHTTP(login, httptest.NewRequestWithContext(t.Context(), http.MethodGet, server.LoginLinks(t.Context())[0], nil))
	cookie := login.Result().Cookies()[0]

	r := httptest.NewRequestWithContext(t.Context(), method, "http://127.0.0.1"+strings.TrimSuffix(cookie.Path, "/")+path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(cookie)
	page := httptest.NewRecorder()
	server.ServeHTTP(page, server.StripPrefix(r))
	return page
}

type nodeWithoutInodes struct{ ipfsclient.Node }

func (n nodeWithoutInodes) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	stat, err := n.Node.RepoStat(ctx)
	stat.Inodes = inode.Inodes{Free: 1, Total: 1000}
	return stat, err
}

func TestNobodyIsToldToWaitForMembersThatCannotHelp(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		s := newReasonScene(t, reasonCase{set: map[string]string{"tags": "ssd"}, before: func(s *reasonScene) {
			s.item = daemontest.PinnedAt(1, s.bob.ID(t))
			s.item.Tags = []string{"ssd"}
		}})
		time.Sleep(10 * time.Second)

		s.run(s.bob, "config", "set", "give", "10MB")
		if f := daemontest.Finding(t, s.bob, "quota-exceeded"); f == nil || strings.Contains(f.Advice, "wait") {
			t.Errorf("after lending less: %+v", f)
		}
		s.expect(s.bob, pinset.ReasonTags.Words(), "drain")
	})
}
