package httpapi

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/pinset"
)

var same = cmp.Options{cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(pinset.Pin{}, overview.ListItem{}), cmp.Comparer(cid.Cid.Equals)}

func all[T any](t *testing.T, seq iter.Seq2[T, error]) (out []T) {
	t.Helper()
	for v, err := range seq {
		if err != nil {
			t.Fatalf("after %d elements: %v", len(out), err)
		}
		out = append(out, v)
	}
	return out
}

// TestConformance tests the client's methods against the server, over the Unix socket and
// over TCP.
func TestConformance(t *testing.T) {
	for _, listener := range []string{"socket", "tcp"} {
		t.Run(listener, func(t *testing.T) {
			s := serve(t, Config{})
			c := restclient.New(s.socket, "")
			if listener == "tcp" {
				c = restclient.New(s.tcp, "admin")
			}
			defer c.Close()
			t.Run("pins", func(t *testing.T) { conformPins(t, s, c) })
			t.Run("statuses", func(t *testing.T) { conformStatuses(t, s, c) })
			t.Run("members", func(t *testing.T) { conformMembers(t, s, c) })
			t.Run("data", func(t *testing.T) { conformData(t, s, c) })
			t.Run("errors", func(t *testing.T) { conformErrors(t, s, c) })
		})
	}
}

// query parses the query of a URL.
func query(t *testing.T, text string) url.Values {
	t.Helper()
	q, err := url.ParseQuery(text)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func conformPins(t *testing.T, s *served, c *restclient.Client) {
	ctx := context.Background()
	id := testPeer("origin")
	want := pinset.Pin{CID: testCID("x"), Owner: "zoë", Name: "a name & <more>", Mode: pinset.Direct, Replication: pinset.Replication{Min: 2, Max: 5}, Tags: []string{"eu", "ssd"},
		Include: []peer.ID{testPeer("bob")}, Origins: []string{"/ip4/1.2.3.4/tcp/4001/p2p/" + id.String()}, Metadata: map[string]string{"k&": "v=é", "two": ""},
		ExpireAt: time.Now().Add(48 * time.Hour).UTC().Truncate(time.Second)}
	reply, err := c.PinWith(ctx, want.CID.String(), clienttest.Options(want))
	if err != nil {
		t.Fatal(err)
	}

	got := reply.Pin
	change := reply.Change
	switch {
	case change == nil:
		t.Error("change is nil")
	case change.Seq == 0:
		t.Error("change.Seq = 0, want more")
	case change.Head != testCID("head").String():
		t.Errorf("change.Head = %v, want %v", change.Head, testCID("head").String())
	case change.Author != testPeer("self").String():
		t.Errorf("change.Author = %v, want %v", change.Author, testPeer("self").String())
	}

	if diff := cmp.Diff(want, got, same); diff != "" {
		t.Errorf("pin (-want +got)\n%s", diff)
	}

	s.put(want)
	again, holders, err := c.PinOf(ctx, want.CID, "zoë")
	if err != nil || cmp.Diff(want, again, same) != "" || len(holders) != 2 {
		t.Errorf("PinOf: %v, %v, %s", err, holders, cmp.Diff(want, again, same))
	}
	if _, _, err := c.PinOf(ctx, want.CID, ""); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("the default owner's: %v", err)
	}

	plain := pinset.Pin{CID: testCID("x")}
	s.put(plain)
	if diff := cmp.Diff([]pinset.Pin{plain, want}, all(t, c.Pins(ctx)), same); diff != "" {
		t.Errorf("list (-want +got)\n%s", diff)
	}

	removal := pinset.Removal{CID: want.CID, Owner: want.Owner, Force: true}
	removed, err := c.Unpin(ctx, removal)
	if err != nil || removed.Owner != want.Owner {
		t.Fatalf("unpin: %+v, %v", removed, err)
	}
	if diff := cmp.Diff(removal, s.pinner.removal, same); diff != "" {
		t.Errorf("removal (-want +got)\n%s", diff)
	}

	s.files["/ipfs/"+testCID("dir").String()+"/a b/č"] = "data"
	at, err := c.PinWith(ctx, testCID("dir").String(), nil)
	if err != nil || !at.CID.Equals(testCID("dir")) {
		t.Errorf("pin by bare path: %v, %v", at.CID, err)
	}

	at, err = c.PinWith(ctx, "/ipfs/"+testCID("dir").String()+"/a b/č", nil)
	if err != nil || !at.CID.Equals(testCID("č")) {
		t.Errorf("pin by path: %v, %v", at.CID, err)
	}
	if _, err = c.PinWith(ctx, testCID("dir").String()+"/a b/no", nil); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("pin by a path that is not: %v", err)
	}
}

func conformStatuses(t *testing.T, s *served, c *restclient.Client) {
	ctx := context.Background()
	clear(s.pins)
	if got := all(t, c.StatusAll(ctx, nil, nil)); len(got) != 0 {
		t.Errorf("empty list: %v", got)
	}

	p := pinset.Pin{CID: testCID("x"), Name: "n"}
	s.put(p)

	want, _ := s.Status(ctx, p.CID, false)
	got, err := c.Status(ctx, p.CID, false)
	if diff := cmp.Diff(want, got, same); err != nil || diff != "" {
		t.Errorf("status: %v (-want +got)\n%s", err, diff)
	}
	if got, err := c.Status(ctx, p.CID, true); err != nil || len(got.Holdings) != 1 {
		t.Errorf("local status: %v %v", got.Holdings, err)
	}
	if got, err := c.Recover(ctx, p.CID); err != nil || !got.CID.Equals(p.CID) {
		t.Errorf("recover: %v", err)
	}

	for _, row := range []struct {
		name string
		o    string
		want int
	}{
		{"all", "", 1},
		{"pinned", "filter=pinned", 1},
		{"error", "filter=error", 1},
		{"error, here", "filter=error&local=true", 0},
		{"short", "filter=short", 1},
		{"queued", "filter=queued", 0},
		{"queued or pinned", "filter=queued,pinned", 1},
		{"by cid", "cids=" + testCID("x").String() + "," + testCID("y").String(), 2},
	} {
		if got := all(t, c.StatusAll(ctx, query(t, row.o), nil)); len(got) != row.want {
			t.Errorf("%s: %d statuses, want %d", row.name, len(got), row.want)
		}
	}

	if got := all(t, c.RecoverAll(ctx)); len(got) != 1 {
		t.Errorf("recover all: %d left, want 1", len(got))
	}
	wantA, _ := s.Agreement(ctx)
	if a, err := c.Get(ctx, members.GetAgreement); err != nil || cmp.Diff(wantA, a, same) != "" {
		t.Errorf("agreement: %+v, %v", a, err)
	}

	changes := s.count()
	_, err = clienttest.Pin(ctx, c, pinset.Pin{CID: testCID("x")}, "seen:3")
	if pinset.KindOf(err) != pinset.KindConflict || !strings.Contains(err.Error(), "has 2 members") || s.count() != changes {
		t.Errorf("wait for more members than there are: %v, %d changes", err, s.count()-changes)
	}
}

func conformMembers(t *testing.T, s *served, c *restclient.Client) {
	ctx := context.Background()
	if v, err := c.Version(ctx); v != "1.2.3" || err != nil {
		t.Errorf("version %q, %v", v, err)
	}

	want := s.Self(ctx)
	self, err := c.Self(ctx)
	switch {
	case err != nil:
		t.Error(err)
	case self.ClusterID != "bafycluster":
		t.Errorf("self.ClusterID = %q, want %q", self.ClusterID, "bafycluster")
	case self.ClusterName != "home":
		t.Errorf("self.ClusterName = %q, want %q", self.ClusterName, "home")
	case len(self.Peers) != 2:
		t.Errorf("self.Peers = %+v, want two", self.Peers)
	case !cmp.Equal(want, self.Peer, same):
		t.Errorf("self.Peer (-want +got):\n%s", cmp.Diff(want, self.Peer, same))
	}

	if diff := cmp.Diff(all(t, s.Peers(ctx)), all(t, c.Peers(ctx)), same); diff != "" {
		t.Errorf("peers (-want +got)\n%s", diff)
	}

	i, err := c.Call(ctx, rights.Invite, rights.DefaultInvite())
	if wantI, _ := s.Invite(ctx, rights.DefaultInvite()); err != nil || cmp.Diff(wantI, i, same) != "" {
		t.Errorf("invite: %+v, %v", i, err)
	}

	name := map[string]string{"name": "bob"}
	if joined, err := c.Join(ctx, "text", name); err != nil || joined.Name != "home" || s.joined != "text/bob" {
		t.Errorf("join: %+v, %q, %v", joined, s.joined, err)
	}

	s.leaveResult = pinset.LeaveResult{Unpinned: pinset.Amount{Copies: 1, Bytes: 2}, Needed: pinset.Amount{Copies: 3, Bytes: 4}, Claimed: pinset.Amount{Copies: 5, Bytes: 6}, Owned: 7,
		Examples: []string{"bafy"}, Todo: pinset.Todo{Advice: "this"}, NodeError: "why"}
	w, err := c.PreviewLeave(ctx)
	if diff := cmp.Diff(s.leaveResult, w, same); err != nil || diff != "" || !s.leaveQuery.DryRun {
		t.Errorf("preview a leave: %v, %+v\n%s", err, s.leaveQuery, diff)
	}

	leave := api.LeaveQuery{Force: true, Ask: true, Yes: []pinset.QuestionCode{pinset.TooFewMembers}}
	_, err = c.Call(ctx, api.LeaveCluster, leave)
	if diff := cmp.Diff(leave, s.leaveQuery); err != nil || diff != "" {
		t.Errorf("leave: %v\n%s", err, diff)
	}
	if err := c.RemovePeer(ctx, testPeer("self")); err != nil {
		t.Errorf("remove oneself: %v", err)
	}
	if err := c.RemovePeer(ctx, testPeer("bob")); err != nil || s.adminCalls[len(s.adminCalls)-1] != "remove "+testPeer("bob").String() {
		t.Errorf("remove another: %v, %v", err, s.adminCalls)
	}

	settings, err := c.Config(ctx)
	if err != nil || len(settings) != 1 || settings[0].Key != "give" {
		t.Errorf("config: %v, %v", settings, err)
	}

	network, err := c.Get(ctx, cluster.GetNetwork)
	if want, _ := s.Connectivity(ctx); err != nil || cmp.Diff(want, network, same) != "" {
		t.Errorf("connectivity: %+v, %v", network, err)
	}

	sum, err := c.Get(ctx, cluster.GetCapacity)
	if want := s.Capacity(); err != nil || cmp.Diff(want, sum, same) != "" {
		t.Errorf("capacity: %+v, %v", sum, err)
	}

	conformAdmin(t, s, c)
	if warned, err := c.Set(ctx, map[string]string{"give": "2TB"}); err != nil || len(warned) != 1 || warned[0] != "set map[give:2TB]" {
		t.Errorf("set: %v, %v", warned, err)
	}

	s.entries = []health.Finding{{Code: "ipfs-offline", Severity: health.Error, Title: "t", Detail: "d", Todo: pinset.Todo{Advice: "do"}, Since: time.Unix(1e9, 0).UTC()}}
	defer func() { s.entries = nil }()
	ok, entries, err := c.Health(ctx)
	if ok || err != nil || cmp.Diff(s.entries, entries, same) != "" {
		t.Errorf("health: %v %+v %v", ok, entries, err)
	}
}

func conformData(t *testing.T, s *served, c *restclient.Client) {
	ctx := context.Background()
	clear(s.files)
	big := strings.Repeat("0123456789", 300_000)
	dir := files.NewMapDirectory(map[string]files.Node{
		"a b": files.NewBytesFile([]byte("first")),
		"d":   files.NewMapDirectory(map[string]files.Node{"č": files.NewBytesFile([]byte(big))}),
	})
	got := all(t, c.Add(ctx, dir, query(t, "cid-version=1&raw-leaves=true&chunker=size-1024&name=pile&replication=1")))
	text := func(name string) *string { s := testCID(name).String(); return &s }
	want := []api.Added{{Name: "a b", CID: text("a b"), Size: 5}, {Name: "d/č", CID: text("d/č"), Size: uint64(len(big))}, {Name: "d", CID: text("d")}}
	if diff := cmp.Diff(want, got, same); diff != "" {
		t.Errorf("add (-want +got)\n%s", diff)
	}
	if s.files["d/č"] != big {
		t.Error("the file's content changed on its way")
	}

	root := testCID("root").String()
	s.files["/ipfs/"+root+"/a?b/č#"] = big
	body, size, err := c.Read(ctx, root+"/a?b/č#")
	if err != nil || size != int64(len(big)) {
		t.Fatalf("read: size %d, %v", size, err)
	}

	raw, err := io.ReadAll(body)
	if err != nil || string(raw) != big {
		t.Errorf("read %d bytes, %v", len(raw), err)
	}

	_ = body.Close()
	if _, _, err = c.Read(ctx, root); pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(pinset.HintOf(err), "format=tar") {
		t.Errorf("read a directory: %v", err)
	}

	archive, err := c.Tar(ctx, "/ipfs/"+root+"/a?b")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()

	names := ""
	for r := tar.NewReader(archive); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		names += h.Name + " "
	}

	if names != "a?b a?b/č# " {
		t.Errorf("tar of %q", names)
	}
	links := all(t, c.List(ctx, root+"/a?b"))
	if len(links) != 1 || links[0].Name != "č#" || links[0].Size != uint64(len(big)) {
		t.Errorf("list: %v", links)
	}
	if v, err := c.Verify(ctx); err != nil || !slices.Equal(v.Damaged, []cid.Cid{testCID("damaged")}) || v.Time.IsZero() {
		t.Errorf("Verify returned %v, %v", v, err)
	}
	switch keys, freed, err := c.GC(ctx); {
	case err != nil:
		t.Errorf("gc: %v", err)
	case len(keys) != 2:
		t.Errorf("gc: keys = %+v, want two", keys)
	case !keys[1].Equals(testCID("b")):
		t.Errorf("gc: keys[1] = %v, want %v", keys[1], testCID("b"))
	case freed != 1000:
		t.Errorf("gc: bytes freed = %v, want 1000", freed)
	}
}

// conformErrors checks that the client returns the kind of the server's error. The error
// can be a single response, or occur at the beginning or in the middle of a stream.
func conformErrors(t *testing.T, s *served, c *restclient.Client) {
	ctx := context.Background()
	fail := func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.err = err
	}
	defer fail(nil)

	for k := pinset.KindInternal; k <= pinset.KindTimeout; k++ {
		fail(pinset.Errorf(k, "store: broken").WithHint("mend it"))
		_, err := clienttest.Pin(ctx, c, pinset.Pin{CID: testCID("x")}, "")
		sameError(t, "pin", err, k)
		clear(s.pins)
		_, err = last(c.Pins(ctx))
		sameError(t, "list, at once", err, k)
		s.pins["x"] = pinset.Pin{CID: testCID("x")}
		n, err := last(c.Pins(ctx))
		sameError(t, "list, under way", err, k)
		if n != 1 {
			t.Errorf("%d pins came before the error, want 1", n)
		}

		removed, _, err := c.GC(ctx)
		sameErrorGC(t, len(removed), err, k)
	}
}

func sameErrorGC(t *testing.T, n int, err error, k pinset.Kind) {
	t.Helper()
	if n != 0 && n != 2 { // no keys arrive if the method Self fails before the garbage collection starts
		t.Errorf("%d keys", n)
	}
	sameError(t, "gc", err, k)
}

func last[T any](seq iter.Seq2[T, error]) (n int, err error) {
	for _, e := range seq {
		if e != nil {
			return n, e
		}
		n++
	}
	return n, nil
}

func sameError(t *testing.T, what string, err error, k pinset.Kind) {
	t.Helper()
	mine, ok := errors.AsType[*pinset.Error](err)
	switch {
	case !ok:
		t.Errorf("%s: error = %v, want a pinset.Error", what, err)
	case mine.Kind != k:
		t.Errorf("%s: kind = %s, want %s", what, mine.Kind.Info().Name, k.Info().Name)
	case mine.Hint != "mend it":
		t.Errorf("%s: hint = %q, want %q", what, mine.Hint, "mend it")
	case !strings.Contains(err.Error(), "store: broken"):
		t.Errorf("%s: error = %v, want %q in it", what, err, "store: broken")
	}
}

func TestNobodyAnswers(t *testing.T) {
	s := serve(t, Config{})
	s.stop()
	for _, addr := range []string{s.socket, s.tcp} {
		_, err := restclient.New(addr, "").Version(context.Background())
		if pinset.KindOf(err) != pinset.KindUnavailable || !strings.Contains(pinset.HintOf(err), "pinfold up") || !strings.Contains(fmt.Sprint(err), addr) {
			t.Errorf("%s: %v (hint %q)", addr, err, pinset.HintOf(err))
		}
	}
}

func conformAdmin(t *testing.T, s *served, c *restclient.Client) {
	ctx := context.Background()
	bob := testPeer("bob")
	s.adminCalls = nil
	for what, err := range map[string]error{"drain": c.Do(ctx, rights.Drain, rights.ByID{ID: bob}), "undrain": c.Do(ctx, rights.Undrain, rights.ByID{ID: bob}), "role": c.Do(ctx, rights.SetRole, rights.RoleChange{ID: bob, Role: "keeper"})} {
		if err != nil {
			t.Errorf("%s failed: %v", what, err)
		}
	}

	if err := c.Do(ctx, rights.SetRole, rights.RoleChange{ID: bob, Role: ""}); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("no role: %v", err)
	}
	if _, err := c.Call(ctx, rights.Replace, rights.Replacement{ID: bob, By: testPeer("carol")}); err != nil || s.adminCalls[len(s.adminCalls)-1] != "replace by "+testPeer("carol").String()+" "+bob.String() {
		t.Errorf("replace: %v, %v", s.adminCalls, err)
	}

	s.adminCalls = s.adminCalls[:len(s.adminCalls)-1]
	if err := errors.Join(c.Pause(ctx, 0), c.Pause(ctx, 2*time.Hour), c.Resume(ctx)); err != nil {
		t.Errorf("pause and resume: %v", err)
	}

	want, _ := s.Policy(ctx)
	if got, err := c.Get(ctx, rights.GetPolicy); err != nil || cmp.Diff(want, got, same) != "" {
		t.Errorf("policy: %v, %v", got, err)
	}
	if got, err := c.Call(ctx, rights.SetPolicy, api.BodyOf(map[string]string{"grace": "1h"})); err != nil || cmp.Diff(want, got, same) != "" {
		t.Errorf("set policy: %v, %v", got, err)
	}

	slices.Sort(s.adminCalls)
	if diff := cmp.Diff([]string{"drain " + bob.String(), "map[grace:1h]", "pause 0s " + testPeer("self").String(), "pause 2h0m0s " + testPeer("self").String(), "resume " + testPeer("self").String(), "role keeper " + bob.String(), "undrain " + bob.String()}, s.adminCalls); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}
}

func TestSocketInCurrentDirectory(t *testing.T) {
	disktest.NeedSymlinks(t)
	s := serve(t, Config{})
	t.Chdir(t.TempDir())
	if err := os.Symlink(s.socket, "api.sock"); err != nil {
		t.Fatal(err)
	}
	if _, err := restclient.New("api.sock", "").Self(t.Context()); err != nil {
		t.Error(err)
	}
}
