package peers_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// damaged describes damage to the files of a stopped peer.
type damaged struct {
	what string
	path string                  // pattern below the peer's directory; the largest matching file is damaged
	do   func(path string) error // nil puts an older copy of the peer's directory back
	back bool                    // no other member has this file, so pinfold refuses to start until it is restored
}

func cutInHalf(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return os.Truncate(path, info.Size()/2)
}

func nonsense(in string) func(dir string) error {
	return func(dir string) error { return os.WriteFile(filepath.Join(dir, in), []byte("nonsense"), 0o600) }
}

func emptied(path string) error { return os.Truncate(path, 0) }

// copyDir copies a directory with its permissions.
func copyDir(from, to string) error {
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		return err
	}
	return filepath.WalkDir(to, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		return os.Chmod(path, 0o600)
	})
}

// TestDamagedFiles damages, deletes or replaces files of a stopped peer. The peer then
// starts and agrees with the others, or it refuses and gives advice that works. It never
// unpins anything.
func TestDamagedFiles(t *testing.T) {
	stores := []string{"badger", "pebble"}
	if !tiertest.All(t) {
		stores = stores[1:]
	}

	damages := []damaged{
		{"a file of the state's store is cut in half", "clusters/*/state/epoch-0/store", cutInHalf, false},
		{"the epoch's directory is gone", "clusters/*/state/epoch-0/", os.RemoveAll, false},
		{"the compaction records are nonsense", "clusters/*/state/", nonsense("closing"), false},
		{"a file of the members' reports is cut in half", "clusters/*/members", cutInHalf, false},
		{"a file of the ledger is cut in half", "ledger", cutInHalf, false},
		{"a file of the ledger is empty", "ledger", emptied, false},
		{"the ledger is gone", "ledger/", os.RemoveAll, false},
		{"the key is empty", "identity.key", emptied, true},
		{"the founding record is cut in half", "clusters/*/founding", cutInHalf, true},
		{"the rendezvous key is empty", "clusters/*/rendezvous", emptied, true},
		{"an older copy of everything was put back", "/", nil, false},
	}

	for _, store := range stores {
		for part := range slices.Chunk(damages, 3) { // each part has its own cluster, because restarts take time
			t.Run(store+"/"+part[0].what, func(t *testing.T) {
				t.Parallel()
				daemontest.Simulated(t, func(t *testing.T) { damageOneAfterTheOther(t, store, part) })
			})
		}
	}
}

func damageOneAfterTheOther(t *testing.T, store string, damages []damaged) {
	t.Helper()
	r := daemontest.New(t, 2, map[string]string{"network.heartbeat": "1s", "state.store": store})
	alice, bob := r.Peers[0], r.Peers[1]
	self := bob.ID(t)
	r.PinAt(alice, 0, self)
	r.Holders(0, self)
	r.End(bob)
	backup := filepath.Join(t.TempDir(), "backup")
	if err := copyDir(string(bob.Dir), backup); err != nil {
		t.Fatal(err)
	}

	r.Run(bob)
	older := func(path string) error {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
		return copyDir(backup, path)
	}

	for i, d := range damages {
		if d.do == nil {
			d.do = older
		}
		r.PinAt(alice, i+1, self)
		r.Holders(i+1, self)
		r.End(bob)
		d.happens(t, r, bob)
		r.AwaitPins(i + 2)
		for k := range i + 2 {
			r.Holders(k, self)
		}

		kubotest.Eventually(t, daemontest.Timeout, d.what+": they agree, and all is well", func() error {
			a, err := bob.Get(t.Context(), members.GetAgreement)
			if err == nil && a.Agree != 2 {
				err = fmt.Errorf("agreement = %+v, want 2 that agree", a)
			}

			_, h, bad := bob.Health(t.Context())
			for _, e := range h {
				if strings.HasPrefix(e.Code, "state-") {
					return fmt.Errorf("unexpected finding %+v", e)
				}
			}

			if err == nil {
				err = bad
			}
			return err
		})
		if n := bob.Node.(*ipfsclienttest.Fake).Calls(ipfsclienttest.OpUnpin); n != 0 {
			t.Fatalf("%s: %d pins were removed", d.what, n)
		}
	}
}

// happens damages a stopped peer, starts it again, and follows the advice if it refuses.
func (d damaged) happens(t *testing.T, r *daemontest.Rig, p *daemontest.Peer) {
	t.Helper()
	at := d.find(t, string(p.Dir))
	keep, err := os.ReadFile(at)
	if err != nil && d.back {
		t.Fatal(err)
	}
	if err := d.do(at); err != nil {
		t.Fatal(err)
	}

	started, err := daemon.New(t.Context(), p.Options())
	if err == nil {
		t.Logf("%s: it starts", d.what)
		if d.back {
			t.Errorf("%s: it starts", d.what)
		}
		p.Runs(started)
		return
	}

	t.Logf("%s: refused: %v\nhint: %s", d.what, err, pinset.HintOf(err))
	told := err.Error() + pinset.HintOf(err)
	if pinset.HintOf(err) == "" || !strings.Contains(told, string(p.Dir)) {
		t.Errorf("%s: refused, without the place or without what to do: %v", d.what, err)
	}
	if d.back {
		err = os.WriteFile(at, keep, 0o600)
	} else {
		var away string
		for _, dir := range []string{"state", "members", "ledger"} {
			if i := strings.Index(filepath.ToSlash(at)+"/", "/"+dir+"/"); i >= 0 {
				away = at[:i+1+len(dir)]
			}
		}
		if !strings.Contains(told, "move "+away+" away") {
			t.Errorf("%s: it does not say to move %s away", d.what, away)
		}
		err = os.Rename(away, filepath.Join(t.TempDir(), "away"))
	}
	if err != nil {
		t.Fatal(err)
	}
	r.Run(p)
}

// find returns the path of the file to damage.
func (d damaged) find(t *testing.T, root string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(root, d.path))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s matches %q, %v; want one path", d.path, found, err)
	}
	if strings.HasSuffix(d.path, "/") {
		return found[0]
	}

	path := ""
	most := int64(-1)
	err = filepath.WalkDir(found[0], func(at string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Size() > most {
			path = at
			most = info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return path
}
