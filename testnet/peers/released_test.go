package peers_test

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/sim"
)

// The test in this file and in releasedprivate_test.go reads what a released program has stored: see testdata/released/README.md.
// If it fails, change the program, never the files.

const recordedTop = "/srv/fixture" // the folder in which the peers ran

// release is the commit of a program that has recorded a fixture.
type release string

const (
	// firstRelease has neither packs nor wrappers nor withdrawals, and its fixture has no removed versions.
	firstRelease release = "9bdfa5e8"
	// privateRelease is the first with private items, carried files and an inbox.
	privateRelease release = "68efc3596"
)

func (r release) folder() string { return filepath.Join("testdata", "released", string(r)) }

// releasedFacts is the content of facts.json.
type releasedFacts struct {
	Recorded              time.Time
	Token                 string
	FixedLink, LatestLink string
	Found, Missing        string // the addresses in the list
	Dead                  string // a deleted block that is still in its pack
	OldCarol              string // her peer ID before she was evicted
}

func TestReleasedDataOpensWhole(t *testing.T) {
	t.Parallel()
	for _, from := range []release{firstRelease, "44f8375eb", privateRelease} {
		t.Run(string(from), func(t *testing.T) {
			t.Parallel()
			t.Run("one member alone", func(t *testing.T) {
				daemontest.Simulated(t, func(t *testing.T) { checkReleasedMember(t, from) })
			})
			t.Run("shards of several members", func(t *testing.T) { checkReleasedShards(t, from) })
			t.Run("Kubo", func(t *testing.T) { checkReleasedKubo(t, from) })
			if from == privateRelease {
				checkReleasedKeys(t, from)
			}
		})
	}
}

// dayAfter lets virtual time pass until the day after the recording, because the trash, the links and the token expire.
func dayAfter(t *testing.T, from release) releasedFacts {
	facts := readJSON[releasedFacts](t, from.folder(), "facts.json")
	time.Sleep(time.Until(facts.Recorded.Add(24 * time.Hour)))
	return facts
}

func releasedRig(t *testing.T) *daemontest.Rig {
	return &daemontest.Rig{T: t, Net: &daemontest.Memory{MemoryNetwork: sim.NewMemoryNetwork(time.Millisecond)}}
}

// runAlone starts a member of a fixture in virtual time. All bytes then come from its own blocks.
func runAlone(t *testing.T, r *daemontest.Rig, p *daemontest.Peer) {
	// This file tells the peer that its directory has moved. It would then wait for another member before any change.
	daemontest.NoError(t, os.Remove(filepath.Join(daemontest.Must(stateDir(p.Dir)), "mark")))
	r.Run(p)
	time.Sleep(time.Minute)
}

// checkReleasedMember runs only alice, whose blocks are in ipfs.path.
func checkReleasedMember(t *testing.T, from release) {
	facts := dayAfter(t, from)

	// With gateway.url, all readers are strangers, who get only what is shared.
	r := releasedRig(t)
	top := unpackReleased(t, from, "embedded.zip")
	alice := releasedPeer(r, top, "alice", map[string]string{"proxy.listen": "", "gateway.listen": "127.0.0.1:0", "gateway.url": "http://files.example.org"})
	alice.HasProxy = true
	alice.HasGateway = true
	runAlone(t, r, alice)

	checkReleasedItems(t, alice)
	checkReleasedList(t, alice, facts)
	checkReleasedLinks(t, alice, facts)
	checkReleasedToken(t, alice, facts)
	checkReleasedTrash(t, alice)
	checkReleasedFolder(t, alice, filepath.Join(top, "docs"))
	if from == privateRelease {
		checkReleasedPrivateItems(t, alice, top)
		checkReleasedWithdrawnContent(t, alice, top)
		checkReleasedCarriedFile(t, alice, top)
		checkReleasedInbox(t, alice, top)
	}
	if from != firstRelease {
		checkReleasedRemovals(t, alice)
		checkReleasedWithdrawals(t, alice, from, top)
		checkReleasedDeadBlock(t, alice, facts, filepath.Join(top, "disk"))
	}
}

// checkReleasedShards runs in real time, because embedded nodes connect over real sockets. The item never expires.
func checkReleasedShards(t *testing.T, from release) {
	tiertest.Second(t, "waits for several real peers")
	t.Parallel()
	r := releasedRig(t)
	top := unpackReleased(t, from, "embedded.zip")
	aliceHost := runWithHost(r, releasedPeer(r, top, "alice", map[string]string{"proxy.listen": ""}))

	// Another of the three shards is missing each time, so at least one reader needs the parity.
	for _, name := range []string{"bob", "carol"} {
		p := releasedPeer(r, top, name, nil)
		at := peer.AddrInfo{ID: runWithHost(r, p).ID(), Addrs: []ma.Multiaddr{p.Host.Address}}
		kubotest.Eventually(t, time.Minute, name+" has met alice", func() error {
			if len(p.Daemon.Network().Connected()) > 0 {
				return nil
			}
			return errors.Join(errors.New("not connected"), aliceHost.Connect(t.Context(), at))
		})

		film := versionsNamed(t, p, "film")[0]
		wantSame(t, "code of film", film.Raid.String(), "2+1")
		wantSame(t, "film", textAt(t, p, film.CID.String()), strings.Repeat("a coded item\n", 50_000))
		r.End(p)
	}
}

// unpackReleased unpacks a fixture into a new folder, and makes the paths in its settings lead there.
func unpackReleased(t *testing.T, from release, name string) (top string) {
	t.Helper()
	top = daemontest.Must(os.MkdirTemp("", "pfr")) // paths of unix sockets must be short
	t.Cleanup(func() { daemontest.NoError(t, os.RemoveAll(top)) })
	packed := daemontest.Must(os.ReadFile(filepath.Join(from.folder(), name)))
	daemontest.NoError(t, os.CopyFS(top, daemontest.Must(zip.NewReader(bytes.NewReader(packed), int64(len(packed))))))

	daemontest.NoError(t, filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if slices.Contains([]string{"config.toml", "node", "locations"}, entry.Name()) {
			text := strings.ReplaceAll(string(daemontest.Must(os.ReadFile(path))), recordedTop, filepath.ToSlash(top))
			daemontest.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		}
		if entry.Name() == "former" { // it has the real path of each added folder, in JSON
			scans := daemontest.Must(json.Marshal("\t" + filepath.Join(daemontest.Must(filepath.EvalSymlinks(top)), "scans")))
			text := bytes.ReplaceAll(daemontest.Must(os.ReadFile(path)), []byte(`"\t`+recordedTop+`/scans"`), scans)
			daemontest.NoError(t, os.WriteFile(path, text, 0o600))
		}
		return os.Chmod(path, 0o700)
	}))
	return top
}

// releasedPeer returns a member of an unpacked fixture, with some settings changed. It does not run yet.
func releasedPeer(r *daemontest.Rig, top, name string, set map[string]string) *daemontest.Peer {
	r.T.Helper()
	p := r.Prepare(nil)
	if err := errors.Join(os.RemoveAll(string(p.Dir)), os.Rename(filepath.Join(top, name), string(p.Dir))); err != nil {
		r.T.Fatal(err)
	}
	if err := p.Dir.SaveConfig(daemontest.Must(p.Dir.LoadConfig(set))); err != nil {
		r.T.Fatal(err)
	}
	return p
}

// runWithHost starts a peer and returns its host. The test must connect the members, because
// the addresses that they have stored do not exist in the simulated network.
func runWithHost(r *daemontest.Rig, p *daemontest.Peer) (h host.Host) {
	newHost := p.Host.NewHost
	p.Host.NewHost = func(opts ...libp2p.Option) (_ host.Host, err error) {
		h, err = newHost(opts...)
		return h, err
	}
	r.Run(p)
	return h
}

func wantSame(t *testing.T, what string, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func readAndClose(t *testing.T, body io.ReadCloser) string {
	t.Helper()
	data, err := io.ReadAll(body)
	daemontest.NoError(t, errors.Join(err, body.Close()))
	return string(data)
}

func textAt(t *testing.T, p *daemontest.Peer, path string) string {
	t.Helper()
	body, _, err := p.Read(t.Context(), path)
	daemontest.NoError(t, err)
	return readAndClose(t, body)
}

// versionsNamed returns the versions of the item with this name, the oldest first.
func versionsNamed(t *testing.T, p *daemontest.Peer, name string) (pins []pinset.Pin) {
	t.Helper()
	for pin, err := range p.Pins(t.Context()) {
		daemontest.NoError(t, err)
		if pin.Name != name {
			continue
		}
		for _, v := range daemontest.Must(p.Call(t.Context(), items.ListVersions, items.VersionQuery{CID: pin.CID, Owner: &pin.Owner})) {
			pins = append(pins, v.Pin)
		}
		return pins
	}
	t.Fatalf("no item is named %q", name)
	return nil
}

// textsOf returns the content of each version of a file.
func textsOf(t *testing.T, p *daemontest.Peer, name string) (texts []string) {
	t.Helper()
	for _, v := range versionsNamed(t, p, name) {
		texts = append(texts, textAt(t, p, v.CID.String()))
	}
	return texts
}

// filesOfVersions returns the files in each version of a folder, with their content.
func filesOfVersions(t *testing.T, p *daemontest.Peer, name string) (versions []map[string]string) {
	t.Helper()
	for _, v := range versionsNamed(t, p, name) {
		files := map[string]string{}
		for _, e := range daemontest.Must(p.Call(t.Context(), folders.ListFolder, folders.FolderQuery{CID: v.CID})).Entries {
			files[e.Name] = textAt(t, p, v.CID.String()+"/"+e.Name)
		}
		versions = append(versions, files)
	}
	return versions
}

func checkReleasedItems(t *testing.T, p *daemontest.Peer) {
	t.Helper()
	wantSame(t, "letter", textsOf(t, p, "letter"), []string{"Dear Bob"})
	wantSame(t, "diary", textsOf(t, p, "diary"), []string{"Monday", "Monday, Tuesday"})
	wantSame(t, "archive", textsOf(t, p, "archive"), []string{strings.Repeat("a split item\n", 50_000)})
	wantSame(t, "archive is split", versionsNamed(t, p, "archive")[0].Split, true)
	if _, err := os.Stat(filepath.Join(string(p.Dir), "ipfs", "blocks")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("blocks outside ipfs.path: %v, want no such folder", err)
	}
}

func checkReleasedList(t *testing.T, p *daemontest.Peer, facts releasedFacts) {
	t.Helper()
	var got []string
	for _, l := range daemontest.Must(p.Get(t.Context(), lists.All)) {
		got = append(got, fmt.Sprintf("%s: %d addresses, %s copies", l.Name, l.Total, l.Replication))
	}
	wantSame(t, "lists", got, []string{"art: 2 addresses, 2 copies"})

	rows := runCommand(t, p, "--json", "list", "show", "art")
	if !strings.Contains(rows, facts.Found) || !strings.Contains(rows, facts.Missing) {
		t.Errorf("rows of the list: %s, want %s and %s", rows, facts.Found, facts.Missing)
	}
	wantSame(t, "data of the list", textAt(t, p, facts.Found), "a painting")
}

func checkReleasedLinks(t *testing.T, p *daemontest.Peer, facts releasedFacts) {
	t.Helper()
	daysLeft := map[string]float64{}
	for _, s := range daemontest.Must(p.Get(t.Context(), gateway.ListShares)).Shares {
		daysLeft[s.Path] = s.Expires.Sub(facts.Recorded).Round(24*time.Hour).Hours() / 24
	}
	wantSame(t, "share links, and for how many days", daysLeft, map[string]float64{facts.FixedLink: 7, facts.LatestLink: 30})

	for link, want := range map[string]string{facts.FixedLink: "Dear Bob", facts.LatestLink: "Monday, Tuesday"} {
		answer := daemontest.Must(p.Gateway().Get("http://files.example.org" + link))
		wantSame(t, link, readAndClose(t, answer.Body), want)
	}

	answer := daemontest.Must(p.Gateway().Get("http://files.example.org/ipfs/" + facts.Found))
	body := readAndClose(t, answer.Body)
	if answer.StatusCode == http.StatusOK {
		t.Errorf("the gateway gives %q without a share link, so the links above prove nothing", body)
	}
}

// checkReleasedToken also reads the file in `ipfs files`.
func checkReleasedToken(t *testing.T, p *daemontest.Peer, facts releasedFacts) {
	t.Helper()
	tokens := daemontest.Must(identity.OpenTokens(filepath.Join(string(p.Dir), "tokens")))
	token, err := tokens.Authorise(facts.Token, time.Now())
	daemontest.NoError(t, err)
	wantSame(t, "token", fmt.Sprint(token.Note, " ", token.Scopes), "website [read files]")
	if _, err := tokens.Authorise(facts.Token, facts.Recorded.Add(31*24*time.Hour)); err == nil {
		t.Error("the token for 30 days works after 31")
	}

	request := daemontest.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/api/v0/files/read?arg=/notes/today", nil))
	request.Header.Set("Authorization", "Bearer "+facts.Token)
	wantSame(t, "ipfs files read", readAndClose(t, daemontest.Must(p.Proxy().Do(request)).Body), "buy milk")
}

func checkReleasedTrash(t *testing.T, p *daemontest.Peer) {
	t.Helper()
	if trash := runCommand(t, p, "trash"); !strings.Contains(trash, "draft") {
		t.Errorf("trash: %s, want draft", trash)
	}
	runCommand(t, p, "pin", "restore", "--name", "draft")
	wantSame(t, "draft", textsOf(t, p, "draft"), []string{"removed by mistake"})
}

func checkReleasedFolder(t *testing.T, p *daemontest.Peer, docs string) {
	t.Helper()
	sources := daemontest.Must(p.Get(t.Context(), follow.List))
	i := slices.IndexFunc(sources, func(s follow.Source) bool { return s.Name == "docs" })
	if i < 0 {
		t.Fatalf("sources = %+v, want docs", sources)
	}
	wantSame(t, "state of the source", sources[i].State, follow.StateIncomplete)

	// The next scan shows that the options on this computer still apply. The locked file has become readable.
	onDisk := map[string]string{"plan": "third plan", ".settings": "hidden", "locked": "unreadable at first", "plan.bak": "ignored", "taxes/2026": "ignored"}
	daemontest.NoError(t, os.MkdirAll(filepath.Join(docs, "taxes"), 0o700))
	for name, text := range onDisk {
		daemontest.NoError(t, os.WriteFile(filepath.Join(docs, name), []byte(text), 0o600))
	}
	source := daemontest.Must(p.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: "docs"}))
	if !strings.Contains(source.ReadsAll, "another path") { // only an index that can be read tells that
		t.Errorf("%s; want the reason that the folder has moved", source.ReadsAll)
	}

	for _, v := range versionsNamed(t, p, "docs") {
		wantSame(t, "copies of a version", v.Replication.String(), "3")
		wantSame(t, "metadata of a version", v.Metadata["from"], "fixture")
	}
	wantSame(t, "versions of the folder", filesOfVersions(t, p, "docs"), []map[string]string{
		{".settings": "hidden", "plan": "first plan"},
		{".settings": "hidden", "plan": "second plan"},
		{".settings": "hidden", "plan": "third plan", "locked": "unreadable at first"},
	})

	def := follow.Records.Decode(daemontest.Must(p.Daemon.State().Records(t.Context(), follow.Records.Prefix())))["docs"]
	wantSame(t, "--keep-last", def.Keep, uint32(5))
	wantSame(t, "other --keep options", def.Schedule, follow.Schedule{Daily: -1, Monthly: 6})
	wantSame(t, "--hold", time.Duration(def.Hold)*time.Second, 30*24*time.Hour)
	wantSame(t, "--every", def.Every, uint32(follow.Never))
}

// checkReleasedRemovals restores what the program has removed version by version.
func checkReleasedRemovals(t *testing.T, p *daemontest.Peer) {
	t.Helper()
	trash := runCommand(t, p, "trash")
	rowsOf := func(name string) (rows []string) {
		for line := range strings.Lines(trash) {
			if isTitle := !strings.HasPrefix(line, " "); isTitle && strings.Contains(line, name) {
				rows = append(rows, strings.TrimSpace(line))
			}
		}
		return rows
	}
	wantSame(t, "rows of the removed item", rowsOf("thesis"), []string{"thesis, 3 versions"})
	wantSame(t, "rows of the removed version", rowsOf("budget"), []string{"version 2 of budget"})

	runCommand(t, p, "pin", "restore", "thesis")
	wantSame(t, "thesis", textsOf(t, p, "thesis"), []string{"thesis 1", "thesis 2", "thesis 3"})
	wantSame(t, "budget", textsOf(t, p, "budget"), []string{"budget 1", "budget 3"})

	runCommand(t, p, "pin", "restore", "budget")
	wantSame(t, "restored budget", textsOf(t, p, "budget"), []string{"budget 1", "budget 2", "budget 3"})
}

// checkReleasedWithdrawals expects that "passport" is in no version, although the folders on disk still have it.
func checkReleasedWithdrawals(t *testing.T, p *daemontest.Peer, from release, top string) {
	t.Helper()
	wantCovers := func(name string, covers ...string) {
		t.Helper()
		var want []map[string]string
		for _, cover := range covers {
			want = append(want, map[string]string{"cover": cover})
		}
		wantSame(t, "versions of "+name, filesOfVersions(t, p, name), want)
	}
	wantCovers("album", "album 1", "album 2")
	wantCovers("scans", "scans 1", "scans 2", "scans 3")
	wantCovers("mail", "mail 1", "mail 2")

	for _, name := range []string{"scans", "mail"} {
		fileTree{"cover": "new", "passport": "withdrawn from " + name}.writeTo(t, filepath.Join(top, name))
	}
	runCommand(t, p, "follow", "sync", "mail")
	wantCovers("mail", "mail 1", "mail 2", "new")

	// Only on the peer's computer does add ask what the folder leaves out. It needs --new-version, because the folder has moved.
	runCommand(t, p, "--dir", string(p.Dir), "add", "-r", "--new-version", filepath.Join(top, "scans"))
	wantCovers("scans", "scans 1", "scans 2", "scans 3", "new")

	// Later releases have a record for each withdrawal, and no pattern.
	if from == privateRelease {
		fileTree{"cover": "new", "passport": "withdrawn from album"}.writeTo(t, filepath.Join(top, "album"))
		runLocally(t, p, "add", "-r", "--new-version", filepath.Join(top, "album"))
		wantCovers("album", "album 1", "album 2", "new")
		return
	}

	// Nobody has added album since. Only its recorded path leads to its item, so the test asks as add would there.
	if runtime.GOOS != "windows" {
		patterns := daemontest.Must(p.Call(t.Context(), follow.Patterns, api.BodyOf(follow.PatternChange{Name: "album", Path: recordedTop + "/album"})))
		wantSame(t, "what the next add of album leaves out", patterns, []string{"/passport"})
	}
}

// checkReleasedDeadBlock comes last, because it rewrites the packs.
func checkReleasedDeadBlock(t *testing.T, p *daemontest.Peer, facts releasedFacts, disk string) {
	t.Helper()
	isInPack := func() bool {
		packs := daemontest.Must(filepath.Glob(filepath.Join(disk, "*", "packs", "*.car")))
		return slices.ContainsFunc(packs, func(pack string) bool {
			return bytes.Contains(daemontest.Must(os.ReadFile(pack)), []byte("a dead block"))
		})
	}
	isStored := func(k string) bool {
		request := daemontest.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/api/v0/block/stat?offline=true&arg="+k, nil))
		request.Header.Set("Authorization", "Bearer "+facts.Token)
		answer := daemontest.Must(p.Proxy().Do(request))
		readAndClose(t, answer.Body)
		return answer.StatusCode == http.StatusOK
	}
	wantSame(t, "a pack has the dead block", isInPack(), true)
	wantSame(t, "the node has the dead block", isStored(facts.Dead), false)
	wantSame(t, "the node has a living block", isStored(facts.Found), true)

	runCommand(t, p, "gc")
	wantSame(t, "a pack has the dead block after gc", isInPack(), false)
	checkReleasedItems(t, p)
}

// runCommand returns what a command prints. The command must succeed.
func runCommand(t *testing.T, p *daemontest.Peer, args ...string) string {
	t.Helper()
	out, succeeded := tryCommand(t, p, args...)
	if !succeeded {
		t.Fatalf("pinfold %q: %s", args, out)
	}
	return out
}

// tryCommand runs a command as on another computer, unless the arguments begin with --dir.
func tryCommand(t *testing.T, p *daemontest.Peer, args ...string) (output string, succeeded bool) {
	if args[0] != "--dir" {
		args = append([]string{"--api", "peer"}, args...)
	}

	var out strings.Builder
	streams := cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out}
	code := cli.Run(cli.WithClient(t.Context(), p.Client), append([]string{"pinfold"}, args...), streams)
	return out.String(), code == 0
}

// checkReleasedKubo runs in real time, because Kubo does. Nothing in its fixture expires.
func checkReleasedKubo(t *testing.T, from release) {
	t.Parallel()
	top := unpackReleased(t, from, "kubo.zip")
	kubo := kubotest.Start(t, kubotest.Set("Identity", readJSON[map[string]any](t, top, "kubo", "identity.json")))
	recorded := strings.Split(strings.TrimSpace(string(daemontest.Must(os.ReadFile(filepath.Join(top, "kubo", "pins.txt"))))), "\n")
	for _, line := range recorded {
		root, name, _ := strings.Cut(line, " recursive")
		kubo.Run("dag", "import", "--pin-roots=false", filepath.Join(top, "kubo", root+".car"))
		kubo.Run("pin", "add", "--name="+strings.TrimSpace(name), root)
	}
	kuboPins := func() []string {
		return slices.Sorted(strings.Lines(kubo.Run("pin", "ls", "--type=recursive", "--names")))
	}
	before := kuboPins()

	// The first release has taken Kubo without being told to, and dave keeps it all the same.
	wantSame(t, "ipfs.node", daemontest.Must(datadir.Dir(filepath.Join(top, "dave")).LoadConfig(nil)).IPFS.Node, "kubo")
	r := &daemontest.Rig{T: t}
	dave := releasedPeer(r, top, "dave", map[string]string{"ipfs.api": kubo.API})
	r.Start(dave)
	photo := versionsNamed(t, dave, "photo")[0].CID
	report := versionsNamed(t, dave, "report")[0].CID

	// The owner's pins stay, and each copy gets a wrapper.
	kubotest.Eventually(t, time.Minute, "the plain pins are converted", func() error {
		pins := kuboPins()
		for _, line := range pins {
			root, _, _ := strings.Cut(line, " ")
			_, isWrapper := wrapper.Parse(daemontest.Must(cid.Decode(root)))
			if isWrapper != strings.Contains(line, "pinfold:") || !isWrapper && !slices.Contains(before, line) {
				return fmt.Errorf("pins = %q", pins)
			}
		}
		if len(pins) != len(before) {
			return fmt.Errorf("pins = %q, want as many as %q", pins, before)
		}
		return nil
	})
	if from != firstRelease {
		wantSame(t, "pins that were wrappers already", kuboPins(), before)
	}
	for name, c := range map[string]cid.Cid{"photo": photo, "report": report} {
		l := daemontest.Must(dave.Daemon.Tracker().Local(t.Context(), c))
		wantSame(t, "status of "+name, l.Status, pinset.StatusPinned)
		wantSame(t, name+" uses lent space", l.Size > 0, c == report)
	}

	// The wrapper keeps the photo without the owner's pin.
	kubo.Run("pin", "rm", photo.String())
	kubo.Run("repo", "gc")
	wantSame(t, "photo", textAt(t, dave, photo.String()), "the owner's and the cluster's")
	wantSame(t, "report", textAt(t, dave, report.String()), "only the cluster's")
}
