//go:build secondtier

package peers_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

var followFiles = flag.Int("follow.files", 30, "number of files in the folder that TestFollowFolder follows")

func syncSource(t *testing.T, p *daemontest.Peer, name string) follow.Source {
	t.Helper()
	s, err := p.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func awaitSource(t *testing.T, p *daemontest.Peer, name, what string, want func(follow.Source) bool) {
	t.Helper()
	kubotest.Eventually(t, tiertest.Hang, what, func() error {
		all, err := p.Get(t.Context(), follow.List)
		if err == nil && !slices.ContainsFunc(all, func(s follow.Source) bool { return s.Name == name && want(s) }) {
			err = fmt.Errorf("the sources are %+v", all)
		}
		return err
	})
}

func writeOldFile(t *testing.T, path, text string) {
	t.Helper()
	old := time.Now().Add(-time.Hour).Truncate(time.Hour)
	for _, err := range []error{os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, old, old)} {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func kuboAdd(t *testing.T, k *kubotest.Daemon, text string, flags ...string) string {
	file := filepath.Join(t.TempDir(), "file")
	writeOldFile(t, file, text)
	return strings.TrimSpace(k.Run(append([]string{"add", "-Q", file}, flags...)...))
}

// followRig returns two members with a Kubo each.
func followRig(t *testing.T) (r *daemontest.Rig, a, b *kubotest.Daemon) {
	dht := kubotest.Set("Routing.Type", "dhtserver")
	r = &daemontest.Rig{T: t}
	a = kubotest.Start(t, dht)
	b = kubotest.Start(t, dht)
	kubotest.Connect(t, a, b)
	for _, k := range []*kubotest.Daemon{a, b} {
		r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": k.API, "give": "1GB", "tracker.reserve": "1MB"})
	}
	return r, a, b
}

func TestFollowName(t *testing.T) {
	t.Parallel()
	r, publisher, _ := followRig(t)
	alice, bob := r.Peers[0], r.Peers[1]
	var published []string // the newest first
	publish := func() {
		published = slices.Insert(published, 0, kuboAdd(t, publisher, fmt.Sprint("version ", len(published))))
		publisher.Run("name", "publish", published[0])
	}
	hasNewest := func(s follow.Source) bool { return len(s.Versions) > 0 && s.Versions[0].CID.String() == published[0] }
	publish()
	alice.Follow(t, follow.SourceRequest{Source: "/ipns/" + publisher.ID, Name: "docs", Keep: 3, Every: 1})
	awaitSource(t, bob, "docs", "bob knows the source", hasNewest)
	r.End(alice)
	for range 3 {
		publish()
		awaitSource(t, bob, "docs", "bob follows the name while alice is off", hasNewest)
	}

	r.End(bob) // the two now see different versions, as in a network split
	r.Run(alice)
	publish()
	awaitSource(t, alice, "docs", "alice follows the name alone", hasNewest)
	r.Run(bob)
	for _, p := range r.Peers {
		awaitSource(t, p, "docs", "both have five versions, of which the two oldest expire", func(s follow.Source) bool {
			return slices.EqualFunc(s.Versions, published, func(v follow.SourceVersion, want string) bool {
				return v.CID.String() == want && v.Expires.IsZero() == (slices.Index(published, want) < 3)
			})
		})
	}
}

func TestFollowNodeAndMirrorIt(t *testing.T) {
	t.Parallel()
	r, own, other := followRig(t)
	alice, bob := r.Peers[0], r.Peers[1]
	first := kuboAdd(t, own, "first", "--pin-name", "first")
	alice.Follow(t, follow.SourceRequest{Source: "node", Name: "mine"})
	if err := bob.Do(t.Context(), members.AddMirror, members.Mirrored{Of: "p1"}); err != nil {
		t.Fatal(err)
	}

	later := kuboAdd(t, own, "later", "--pin-name", "later")
	kubotest.Eventually(t, tiertest.Hang, "the mirror has both pins with their names", func() error {
		if got := other.Run("pin", "ls", "--names", "-t", "recursive"); !strings.Contains(got, "first") || !strings.Contains(got, "later") {
			return fmt.Errorf("it has %q", got)
		}
		return nil
	})
	if got := own.Run("pin", "ls", "--names", "-t", "recursive"); !strings.Contains(got, first+" recursive first\n") || !strings.Contains(got, later+" recursive later\n") {
		t.Errorf("the owner's pins have changed: %s", got)
	}

	kubotest.Eventually(t, tiertest.Hang, "health shows no problems", func() error {
		if found := append(alice.Warnings(t), bob.Warnings(t)...); len(found) > 0 {
			return fmt.Errorf("warnings = %+v, want none", found)
		}
		return nil
	})
	if s := bob.Follow(t, follow.SourceRequest{Source: "node:" + own.API, Name: "hers", Once: true}); s.Pins != 2 {
		t.Errorf("one pass of another Kubo: %+v", s)
	}
	if err := bob.Do(t.Context(), follow.Remove, follow.RemoveQuery{Name: "hers", Unpin: true}); err != nil {
		t.Error(err)
	}

	own.Run("files", "mkdir", "/site")
	if _, err := alice.Call(t.Context(), follow.Add, api.BodyOf(follow.SourceRequest{Source: "mfs:/site"})); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("empty MFS path: %v", err)
	}

	own.Run("files", "cp", "/ipfs/"+later, "/site/a")
	if s := alice.Follow(t, follow.SourceRequest{Source: "mfs:/site"}); s.Versions[0].CID.String() != strings.TrimSpace(own.Run("files", "stat", "--hash", "/site")) {
		t.Errorf("MFS path: %+v", s)
	}
}

func TestFollowFolder(t *testing.T) {
	t.Parallel()
	r := &daemontest.Rig{T: t}
	kubo := kubotest.Start(t)
	embedded := map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": "1GB", "tracker.reserve": "1MB"}
	r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubo.API, "give": "1GB", "tracker.reserve": "1MB"})
	r.Join(embedded)
	for i, p := range r.Peers {
		name := fmt.Sprint("photos", i)
		dir := filepath.Join(t.TempDir(), "photos")
		file := func(n int) string { return filepath.Join(dir, fmt.Sprint(n%3), fmt.Sprint(n)) }
		for n := range *followFiles {
			writeOldFile(t, file(n), fmt.Sprint(name, " a ", n))
		}

		p.Follow(t, follow.SourceRequest{Source: dir, Name: name, Keep: 1})
		writeOldFile(t, file(0), "changed")
		writeOldFile(t, file(1), name+" b 1") // the same size and time
		began := time.Now()
		got := syncSource(t, p, name).Versions[0].CID
		t.Logf("%s: the pass took %v", name, time.Since(began))
		want := kubo.Run("add", "-rQ", "--pin=false", "--preserve-mtime", "--preserve-mode", dir) // with --only-hash, Kubo fails
		if got != cid.MustParse(strings.TrimSpace(want)) {
			t.Fatalf("the version is %s, want %s", got, want)
		}

		awaitSource(t, p, name, "the first version expires", func(s follow.Source) bool { return !s.Versions[1].Expires.IsZero() })

		if err := os.Rename(dir, dir+".away"); err != nil {
			t.Fatal(err)
		}
		if _, err := p.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: name}); err == nil || !p.WaitsToWarnOf(t, "source-failed") {
			t.Errorf("missing folder: %v, %+v", err, p.Warnings(t))
		}

		writeOldFile(t, file(0), "ransom note")
		syncSource(t, p, name)
		awaitSource(t, p, name, "the last good version is held", func(s follow.Source) bool {
			if s.State != follow.StateLocked || len(s.Versions) != 3 {
				return false
			}
			lastGood := s.Versions[1]
			return lastGood.Locked != "" && lastGood.Expires.IsZero()
		})
		if !p.WarnsOf(t, "source-held") || p.WaitsToWarnOf(t, "source-failed") {
			t.Errorf("health shows %+v", p.Warnings(t))
		}
	}
}
