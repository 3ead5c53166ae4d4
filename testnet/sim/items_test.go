//go:build secondtier

package sim_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// family has two items. Everybody adds files to the album, and the first member follows a folder as
// a split backup. The model is plain: the newest version of an item has all files that were added.
type family struct {
	*daemontest.Rig
	t      *testing.T
	random *rand.Rand
	folder string
	tokens map[*daemontest.Peer]string // for WebDAV

	album cid.Cid             // its first version
	files map[string][]string // by the name of the item
	made  int                 // number of files so far
}

// After an interrupted scan, a folder's name must not go on meaning an old version.
func TestAllFrontEndsAgreeOnTheNewestVersion(t *testing.T) {
	tiertest.Second(t, "several peers restart and split data into parts")
	for seed := range tiertest.Seeds[uint64](1, 2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				f := newFamily(t, seed)
				events := []func(){f.changeAlbum, f.changeAlbumOnBothSides, f.saveFolder, f.interruptPass, f.setClock}
				for range 2 {
					for _, i := range f.random.Perm(len(events)) {
						events[i]()
						time.Sleep(time.Minute)
						f.check()
					}
				}
			})
		})
	}
}

func newFamily(t *testing.T, seed uint64) *family {
	f := &family{
		Rig: daemontest.New(t, 0, nil), t: t, random: rand.New(rand.NewPCG(seed, 0)), folder: t.TempDir(),
		tokens: map[*daemontest.Peer]string{}, files: map[string][]string{"Album": {"first"}},
	}
	f.World.SimulatedDAG = nil
	for range 2 {
		p := f.Join(nil)
		f.tokens[p] = daemontest.Must(p.AddToken(t.Context(), dav.Token("reader"), "")).Text
	}

	album := files.NewMapDirectory(map[string]files.Node{"Album": daemontest.NamedFiles("first")})
	for added, err := range f.Peers[0].Daemon.Cluster().Add(t.Context(), album, pinset.AddOptions{}, pinset.Pin{}) {
		daemontest.NoError(t, err)
		f.album = added.CID
	}

	f.files["Backup"] = []string{f.writeFile()}
	f.Peers[0].Follow(t, follow.SourceRequest{Source: f.folder, Name: "Backup", Options: map[string]string{"split": "true"}})
	time.Sleep(time.Minute)
	return f
}

func (f *family) newName() string {
	f.made++
	return fmt.Sprint("f", f.made)
}

func (f *family) writeFile() string {
	name := f.newName()
	daemontest.NoError(f.t, os.WriteFile(filepath.Join(f.folder, name), daemontest.Noise(byte(f.made), 30_000), 0o600))
	return name
}

func (f *family) addToAlbum(p *daemontest.Peer) {
	name := f.newName()
	_, err := p.AddToFolder(f.t.Context(), api.FolderAdd{CID: f.album}, daemontest.NamedFiles(name))
	daemontest.NoError(f.t, err)
	f.files["Album"] = append(f.files["Album"], name)
}

func (f *family) changeAlbum() {
	f.t.Log("a member changes the album")
	f.addToAlbum(f.Peers[f.random.IntN(2)])
}

func (f *family) divide() {
	f.Peers[0].Daemon.Network().Cut(f.Peers[1].ID(f.t))
	f.Peers[1].Daemon.Network().Cut(f.Peers[0].ID(f.t))
}

func (f *family) heal() {
	for _, p := range f.Peers {
		p.Daemon.Network().Heal()
	}
}

func (f *family) changeAlbumOnBothSides() {
	f.t.Log("both sides of a partition change the album")
	f.divide()
	for _, p := range f.Peers {
		for range 1 + f.random.IntN(2) {
			f.addToAlbum(p)
		}
	}
	f.heal()
}

func (f *family) sync() error {
	_, err := f.Peers[0].Call(f.t.Context(), follow.Sync, follow.SyncQuery{Name: "Backup"})
	return err
}

func (f *family) saveFolder() {
	f.t.Log("the folder changes")
	f.files["Backup"] = append(f.files["Backup"], f.writeFile())
	daemontest.NoError(f.t, f.sync())
}

// interruptPass restarts the first member while a pass waits for its node. The new file is gone
// by then, so the placeholder stays until the folder changes again.
func (f *family) interruptPass() {
	f.t.Log("a restart interrupts a pass")
	f.divide()
	hang := func(ctx context.Context, _ ipfsclienttest.Call) error {
		<-ctx.Done()
		return ctx.Err()
	}
	node := f.Peers[0].Node.(*ipfsclienttest.Fake)
	node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(hang, ipfsclienttest.OpPin)})

	name := f.writeFile()
	ended := make(chan error)
	go func() { ended <- f.sync() }()
	time.Sleep(3 * time.Second)

	f.End(f.Peers[0])
	if <-ended == nil {
		f.t.Fatal("the pass has ended before the restart")
	}
	daemontest.NoError(f.t, os.Remove(filepath.Join(f.folder, name)))
	node.Break(ipfsclienttest.Faults{})
	f.Run(f.Peers[0])
	f.heal()
}

// setClock makes versions of both items while the clock of the first member is wrong.
func (f *family) setClock() {
	const year = 365 * 24 * time.Hour
	p := f.Peers[0]
	for _, wrong := range []time.Duration{year, -5 * year} {
		f.t.Log("a clock is wrong by", wrong)
		f.End(p)
		o := p.Options()
		o.Clock = func() time.Time { return time.Now().Add(wrong) }
		p.Runs(daemontest.Must(daemon.New(f.t.Context(), o)))
		time.Sleep(time.Minute)

		f.saveFolder()
		f.addToAlbum(p)
		time.Sleep(time.Minute)
		f.check()
	}

	f.End(p)
	f.Run(p)
}

func (f *family) check() {
	f.t.Helper()
	ctx := f.t.Context()
	for _, p := range f.Peers {
		if p.WarnsOf(f.t, "version-conflict") {
			f.t.Fatal("health warns of a conflict, although the members have only added files")
		}
		for name := range f.files {
			f.checkItem(p, name)
		}

		if got := daemontest.Must(p.Call(ctx, plan.Get, plan.Query{})).Pins; got != 2 {
			f.t.Errorf("the plan counts %d items", got)
		}
		rows := daemontest.Must(p.Call(ctx, overview.ListItems, overview.ItemQuery{})).All
		if got := daemontest.Must(p.Get(ctx, overview.Get)).Items; got != rows {
			f.t.Errorf("the overview counts %d items, and the list %d", got, rows)
		}
	}
}

// checkItem compares what the front ends of a peer call the newest version.
func (f *family) checkItem(p *daemontest.Peer, name string) {
	f.t.Helper()
	ctx := f.t.Context()
	newest := map[string][]cid.Cid{}
	for pin, err := range p.QueryPins(ctx, url.Values{"name": {name}, "newest": {"true"}}, nil) {
		daemontest.NoError(f.t, err)
		if !pin.IsPlaceholder() {
			newest["pin ls"] = append(newest["pin ls"], pin.CID)
		}
	}
	if len(newest["pin ls"]) != 1 {
		f.t.Fatalf("%s has the newest versions %v", name, newest)
	}

	want := newest["pin ls"][0]
	versions := daemontest.Must(p.Call(ctx, items.ListVersions, items.VersionQuery{CID: want}))
	newest["pin versions"] = []cid.Cid{versions[len(versions)-1].Pin.CID}
	newest["page"] = nil
	for _, it := range daemontest.Must(p.Call(ctx, overview.ListItems, overview.ItemQuery{Search: name, Limit: 100})).Items {
		if !it.Older && !it.Pin.IsPlaceholder() {
			newest["page"] = append(newest["page"], it.Pin.CID)
		}
	}
	if name == "Backup" {
		newest["follow"] = []cid.Cid{daemontest.Must(p.Get(ctx, follow.List))[0].Versions[0].CID}
	}

	for frontEnd, got := range newest {
		if !slices.Equal(got, []cid.Cid{want}) {
			f.t.Errorf("%s: the newest version of %s is %v, want %s", frontEnd, name, got, want)
		}
	}

	for _, file := range f.files[name] {
		if _, err := p.Stat(ctx, want.String()+"/"+file); err != nil {
			f.t.Errorf("%s lacks %s: %v", name, file, err)
		}
		if !f.isInDAV(p, name+"/"+file) {
			f.t.Errorf("WebDAV lacks %s/%s", name, file)
		}
	}
}

func (f *family) isInDAV(p *daemontest.Peer, path string) bool {
	req := daemontest.Must(http.NewRequestWithContext(f.t.Context(), http.MethodHead, "http://localhost"+dav.Path+"/"+path, nil))
	req.SetBasicAuth("reader", f.tokens[p])
	resp := daemontest.Must(p.HTTP().Do(req))
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
