//go:build secondtier

package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"mime/multipart"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/ipfsclustertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// move is three computers, each with a Kubo, an ipfs-cluster peer and later a pinfold peer.
type move struct {
	*testing.T
	kubos []*kubotest.Daemon
	old   []ipfsCluster
	peers []*testnet.Peer
	dir   string          // working directory of the commands, with links to the programs
	guide map[string]bool // the commands of the guide, and whether they have run
	cids  map[string]string
}

func TestGuideToMovingFromIPFSCluster(t *testing.T) {
	ipfsClusterProgram(t)
	t.Parallel()
	m := newMove(t)
	m.logFetches()
	m.fillOldCluster()
	m.runOperatorScript()
	stranger := strings.TrimSpace(m.sh(0, "echo stranger | ipfs add -Q"))
	m.sh(0, "ipfs pin add --name mine "+m.cids["named"])

	// The old peers keep running for a moment, to see that take-over refuses.
	env := []string{
		"PINFOLD_TRACKER_GRACE=2s",
		"PINFOLD_TRACKER_KEEP=20s", // so long, the members are new to each other
	}
	var oldDirs [][]string
	for i, old := range m.old { // only the first Kubo has an owner
		oldDirs = append(oldDirs, []string{"IPFS_CLUSTER_PATH=" + old.Dir, fmt.Sprint("PINFOLD_IPFS_DEDICATED=", i > 0)})
	}

	m.peers = testnettest.Start(t, testnet.Options{Peers: 3, APIs: []string{m.kubos[0].API, m.kubos[1].API, m.kubos[2].API}, Env: env, PeerEnv: oldDirs}).Peers
	m.checkRefusalWhileRunning()
	for _, old := range m.old {
		old.Stop(t)
	}

	m.exportOldPins()
	m.step(0, "pinfold peers")
	had, fetched := m.blocks(), m.blocksFetched()

	m.fails(0, m.fromGuide("pinfold state import --dry-run cluster.json"), "sharded")
	m.contains(m.sh(0, m.fromGuide("pinfold state import --partial cluster.json")), "copies that move: 0")
	m.sh(0, strings.Replace(m.fromGuide("pinfold pin add --name big CID"), "CID", m.cids["big"], 1))
	m.checkOptions()
	m.awaitCopies()
	m.step(0, "pinfold status")

	m.contains(m.sh(1, "pinfold health || true"), "take-over")
	for i := range m.peers {
		before := m.pins(i)
		m.step(i, "pinfold state take-over --dry-run cluster.json")
		m.fails(i, "pinfold state take-over cluster.json", "--yes")
		if !maps.Equal(before, m.pins(i)) {
			t.Errorf("Kubo %d has other pins before the user has agreed", i)
		}

		out := m.sh(i, m.fromGuide("pinfold state take-over cluster.json")+" --yes")
		t.Logf("take-over at member %d:\n%s", i, out)
		m.contains(out, "sharded pin")
		for k, name := range m.pins(i) {
			if i > 0 && name != before[k] {
				t.Errorf("the pin of %s on the dedicated Kubo %d is now named %q", k, i, name)
			}
		}
		if i == 0 {
			m.contains(out, "has a name on Kubo")
		}
		m.contains(m.sh(i, "pinfold state take-over cluster.json"), "0 pins taken over")
	}

	m.awaitOnlyAssignedCopies()
	m.step(0, "pinfold verify")
	for i, all := range m.blocksFetched() {
		if more := all[len(fetched[i]):]; len(more) > 0 {
			t.Errorf("Kubo %d has fetched blocks during the move: %v", i, more)
		}
	}

	// The old peer has other ports than the usual ones.
	m.sh(0, "pinfold config set api.listen 127.0.0.1:"+m.old[0].REST)
	step := m.fromGuide("pinfold config set api.anonymous read,pin,add,gc pinning.listen 127.0.0.1:9097")
	m.sh(0, strings.Replace(step, "9097", m.old[0].Pinning, 1))
	m.runOperatorScript()

	m.checkRemovalFreesSpace(had)
	if pins := m.pins(0); pins[m.cids["named"]] != "mine" || !slices.Contains(slices.Collect(maps.Keys(pins)), stranger) || pins[stranger] != "" {
		t.Errorf("the owner's pins have changed: %v", pins)
	}

	for command, ran := range m.guide {
		if !ran {
			t.Errorf("this test does not run the guide's command %q", command)
		}
	}
}

func newMove(t *testing.T) *move {
	m := &move{T: t, dir: t.TempDir(), guide: map[string]bool{}, cids: map[string]string{}}
	var started []*ipfsclustertest.Peer
	for i := range 3 {
		old := newIPFSCluster(t)
		m.old = append(m.old, old)
		m.kubos = append(m.kubos, kubotest.Start(t))
		for _, earlier := range m.kubos[:i] {
			kubotest.Connect(t, earlier, m.kubos[i])
		}
		old.Pinning = testnettest.FreePort(t)
		old.Configure(t, m.kubos[i].API)
		old.Start(t, started)
		started = append(started, old.Peer)
		old.AwaitMembers(t, i+1)
	}

	m.old[0].AwaitMembers(t, 3)
	for name, exe := range map[string]string{"pinfold": testnettest.Exe, "ipfs": kubotest.Binary(t), "ipfs-cluster-service": m.old[0].Exe} {
		m.check(os.Symlink(exe, filepath.Join(m.dir, name)))
	}

	text, err := os.ReadFile("../../docs/guide/move-from-ipfs-cluster.md")
	m.check(err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "    ") {
			m.guide[strings.TrimSpace(line)] = false
		}
	}
	return m
}

func (m *move) check(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *move) contains(out, want string) {
	m.Helper()
	if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		m.Errorf("no %q in:\n%s", want, out)
	}
}

// run runs a command line on one of the computers.
func (m *move) run(i int, command string) (string, error) {
	cmd := exec.CommandContext(m.Context(), "sh", "-c", command)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "PATH="+m.dir+":"+os.Getenv("PATH"), "IPFS_PATH="+m.kubos[i].Repo, "IPFS_CLUSTER_PATH="+m.old[i].Dir)
	if m.peers != nil {
		cmd.Env = append(cmd.Env, "PINFOLD_PATH="+m.peers[i].Dir)
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (m *move) sh(i int, command string) string {
	m.Helper()
	out, err := m.run(i, command)
	if err != nil {
		m.Fatalf("%s fails: %v\n%s", command, err, out)
	}
	return out
}

func (m *move) fails(i int, command, want string) {
	m.Helper()
	out, err := m.run(i, command)
	m.contains(out, want)
	if err == nil {
		m.Errorf("%s did not fail:\n%s", command, out)
	}
}

func (m *move) fromGuide(command string) string {
	m.Helper()
	if _, ok := m.guide[command]; !ok {
		m.Errorf("the guide does not contain %q", command)
	}
	m.guide[command] = true
	return command
}

func (m *move) step(i int, command string) {
	m.Helper()
	m.sh(i, m.fromGuide(command))
}

// exportOldPins writes cluster.json. After its last line, ipfs-cluster 1.1.6 closes its database without
// stopping the goroutines that read it, and Pebble panics if one still does. The guide says so, and
// checkOptions sees whether the list is complete.
func (m *move) exportOldPins() {
	m.Helper()
	out, err := m.run(0, m.fromGuide("ipfs-cluster-service state export > cluster.json"))
	crashedInClose := strings.Contains(out, "panic: element has outstanding references") || strings.Contains(out, "panic: pebble: closed")
	if err != nil && !crashedInClose {
		m.Fatalf("the export fails: %v\n%s", err, out)
	}
}

// runOperatorScript runs a script for ipfs-cluster on the first computer.
func (m *move) runOperatorScript() {
	m.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		m.Run("script of an operator", func(t *testing.T) { t.Skip("curl is not installed") }) // the rest of the test goes on
		return
	}
	script, err := filepath.Abs("testdata/operator.sh")
	m.check(err)
	m.sh(0, fmt.Sprintf("REST=%s PINSVC=%s OLD=%s sh '%s'", m.old[0].REST, m.old[0].Pinning, m.cids["all"], script))
}

// fillOldCluster adds files with different options, and waits until all are pinned.
func (m *move) fillOldCluster() {
	options := map[string]string{
		"holiday": "replication-min=2&replication-max=2&meta-place=Zürich&meta-year=2019", "all": "replication-min=-1&replication-max=-1",
		"named": "replication-min=-1&replication-max=-1", "range": "replication-min=1&replication-max=3&cid-version=1",
		"expires": "replication-min=2&replication-max=2&expire-in=100h", "big": "replication-min=-1&replication-max=-1&shard=true&shard-size=400000",
	}

	for i := range 12 { // so many that holders drawn by chance would differ
		options[fmt.Sprint("single", i)] = "replication-min=1&replication-max=1"
	}
	for i, name := range slices.Sorted(maps.Keys(options)) {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		part, _ := form.CreateFormFile("file", "f") // writing to a buffer cannot fail
		_, _ = part.Write(testnettest.Random(600_000 + i))
		m.check(form.Close())
		reply, err := m.old[0].Ask(m.Context(), http.DefaultClient, http.MethodPost, "/add?stream-channels=false&name="+name+"&"+options[name], form.FormDataContentType(), &body)
		m.check(err)
		var added []struct{ Name, CID string }
		m.check(json.Unmarshal(reply, &added))
		for _, a := range added {
			if a.Name == "f" {
				m.cids[name] = a.CID
			}
		}
	}

	m.cids["direct"] = addUnpinned(m.T, m.kubos[0], 1000).String()
	m.old[0].change(m.T, http.MethodPost, "/pins/ipfs/"+m.cids["direct"]+"?mode=direct&name=direct&replication-min=2&replication-max=2")
	testnettest.Poll(m, tiertest.Hang, "ipfs-cluster has pinned everything", func() error {
		pins := m.oldPins()
		for i, old := range m.old {
			have := m.pins(i)
			for _, p := range pins {
				allocated := p.Min < 0 || strings.Contains(fmt.Sprint(p.Allocations), old.ID)
				if _, ok := have[p.CID]; !ok && allocated && p.Type != "meta-pin" {
					return fmt.Errorf("Kubo %d lacks %s", i, p.Name)
				}
			}
		}

		if !slices.ContainsFunc(pins, func(p pinset.PinObject) bool { return p.Name == "direct" }) {
			return fmt.Errorf("the last pin is not listed")
		}
		return nil
	})
}

func (m *move) oldPins() []pinset.PinObject {
	list, err := m.old[0].Ask(m.Context(), http.DefaultClient, http.MethodGet, "/allocations?filter=all", "", nil)
	m.check(err)
	m.check(os.WriteFile(filepath.Join(m.dir, "listed.json"), list, 0o600))
	return m.decode(string(list))
}

func (m *move) decode(lines string) (pins []pinset.PinObject) {
	for line := range strings.Lines(lines) {
		var p pinset.PinObject
		m.check(json.Unmarshal([]byte(line), &p))
		if p.CID != "" {
			pins = append(pins, p)
		}
	}
	return pins
}

// pins returns the names of a Kubo's pins by their CIDs. A wrapper stands for its item, unless that has a pin itself.
func (m *move) pins(i int) map[string]string {
	out := map[string]string{}
	for _, kind := range []string{"direct", "recursive"} {
		for line := range strings.Lines(m.kubos[i].Run("pin", "ls", "--names", "--type="+kind)) {
			words := strings.Fields(line)
			if len(words) < 2 {
				continue
			}
			w, isWrapper := wrapper.Parse(cid.MustParse(words[0]))
			if _, has := out[w.Item.String()]; !has || !isWrapper {
				out[w.Item.String()] = strings.Join(words[2:], " ")
			}
		}
	}
	return out
}

// blocks returns the blocks of each Kubo.
func (m *move) blocks() (out [][]string) {
	for _, kubo := range m.kubos {
		out = append(out, strings.Fields(kubo.Run("refs", "local")))
	}
	return out
}

// blockName returns a CID as `ipfs refs local` prints it.
func blockName(k string) string { return cid.NewCidV1(cid.Raw, cid.MustParse(k).Hash()).String() }

// fetchedBlock matches Kubo's log line for a block that arrives while a request waits for it.
var fetchedBlock = regexp.MustCompile(`Bitswap <- block\s.*"cid": "(\w+)"`)

// logFetches makes the Kubos log the blocks that they fetch, and checks that blocksFetched sees one.
func (m *move) logFetches() {
	for _, kubo := range m.kubos {
		kubo.Run("log", "level", "bitswap/session", "debug")
	}

	probe := strings.TrimSpace(m.sh(0, "echo probe | ipfs block put"))
	m.sh(1, "ipfs --timeout 2m block get "+probe)
	testnettest.Poll(m, tiertest.Hang, "Kubo logs a block that it fetches", func() error {
		if !slices.Contains(m.blocksFetched()[1], blockName(probe)) {
			return fmt.Errorf("no line for %s in:\n%s", probe, m.kubos[1].Log())
		}
		return nil
	})
}

// blocksFetched returns the blocks that each Kubo has requested and received since logFetches, in order.
//
// The counters of `ipfs bitswap stat` depend on chance. Bitswap repeats requests, so a new block can
// arrive more than once, even from one node and after its pin is complete. The counters cannot tell
// such a duplicate from a block that Kubo had before.
func (m *move) blocksFetched() [][]string {
	out := make([][]string, len(m.kubos))
	for i, kubo := range m.kubos {
		for _, match := range fetchedBlock.FindAllStringSubmatch(kubo.Log(), -1) {
			out[i] = append(out[i], blockName(match[1]))
		}
	}
	return out
}

func (m *move) checkRefusalWhileRunning() {
	m.fails(0, "pinfold state take-over --yes listed.json", "still running")
	m.fails(0, "pinfold state take-over --yes --old-dir nowhere --old-peer "+m.old[0].ID+" --old-api 127.0.0.1:"+m.old[0].REST+" listed.json", "still running at")
	m.fails(0, "pinfold state export own.json && pinfold state take-over --old-dir nowhere --old-peer "+m.old[0].ID+" own.json", "not a list of ipfs-cluster's pins")
}

func (m *move) checkOptions() {
	options := func(p pinset.PinObject) string {
		return fmt.Sprint(p.CID, p.Name, p.Min, p.Max, p.Mode, p.Metadata, p.ExpireAt.Unix())
	}
	var got []string
	for _, p := range m.decode(m.sh(0, "pinfold state export")) {
		got = append(got, options(p))
	}

	for _, p := range m.decode(m.sh(0, "cat cluster.json")) {
		if p.Type == "pin" && !slices.Contains(got, options(p)) {
			m.Errorf("pinfold lacks %s", options(p))
		}
	}

	if len(got) != len(m.cids) {
		m.Errorf("pinfold has %d pins, want %d", len(got), len(m.cids))
	}
}

func (m *move) awaitCopies() {
	for _, k := range m.cids {
		for _, p := range m.peers {
			kubotest.Eventually(m, tiertest.Hang, "all holders have "+k, func() error {
				s, err := p.Client.Status(m.Context(), cid.MustParse(k), false)
				for _, h := range s.Holdings {
					if h.Status != pinset.StatusPinned && h.Status != pinset.StatusRemote {
						return fmt.Errorf("holding = %+v, want it pinned or remote", h)
					}
				}
				if err == nil && !s.Stored() {
					return fmt.Errorf("status = %+v, want it stored", s)
				}
				return err
			})
		}
	}
}

// awaitOnlyAssignedCopies waits until the old copies that pinfold does not need are unpinned.
func (m *move) awaitOnlyAssignedCopies() {
	want := map[string]int{"holiday": 2, "expires": 2, "direct": 2, "all": 3, "named": 3, "range": 3}
	testnettest.Poll(m, tiertest.Hang, "the spare copies are gone", func() error {
		all := []map[string]string{m.pins(0), m.pins(1), m.pins(2)}
		for name, k := range m.cids {
			copies := 0
			for i, pins := range all {
				if pinName, ok := pins[k]; ok && pinName == "" && i == 0 {
					return fmt.Errorf("%s is not taken over", name)
				} else if ok {
					copies++
				}
			}
			if copies != max(want[name], 1) && name != "big" {
				return fmt.Errorf("%s has %d copies", name, copies)
			}
		}
		return nil
	})
}

func (m *move) checkRemovalFreesSpace(had [][]string) {
	var gone []string // as `ipfs refs local` prints them
	for i := range m.kubos {
		if _, ok := m.pins(i)[m.cids["holiday"]]; ok {
			for _, k := range strings.Fields(m.cids["holiday"] + " " + m.kubos[i].Run("refs", "-r", m.cids["holiday"])) {
				gone = append(gone, blockName(k))
			}
		}
	}

	if !slices.Contains(slices.Concat(had...), gone[0]) {
		m.Fatalf("no Kubo lists the block %s", gone[0])
	}
	m.step(1, "pinfold pin rm holiday")
	m.sh(1, "pinfold pin rm named")
	testnettest.Poll(m, tiertest.Hang, "the blocks of the removed pin are gone", func() error {
		out, err := m.run(0, m.fromGuide("pinfold trash empty --yes holiday")+"; pinfold trash empty --yes named") // a removal may not have arrived yet
		for i := range m.kubos {
			m.sh(i, "pinfold trash accept")
			m.step(i, "ipfs repo gc")
		}
		if slices.ContainsFunc(slices.Concat(m.blocks()...), func(k string) bool { return slices.Contains(gone, k) }) {
			return fmt.Errorf("a Kubo still has some; trash empty: %v: %s", err, out)
		}
		if name, ok := m.pins(1)[m.cids["named"]]; ok {
			return fmt.Errorf("the second pin is still there as %q", name)
		}
		return nil
	})

	for i, name := range []string{"all", "single0", "big"} {
		m.contains(m.sh(i, "pinfold cat "+m.cids[name]+" | wc -c"), "6000")
	}
}
