//go:build secondtier

package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/ipfsclustertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// A real ipfs-cluster and pinfold get the same requests in the same trouble. What a script would act on
// must be the same. Each has four members, of which the last one is full.
func TestSameAnswersAsIPFSCluster(t *testing.T) {
	ipfsClusterProgram(t)
	tiertest.Program(t, "ipfs-cluster-ctl")
	config.UseEnvironment()
	t.Setenv("PINFOLD_API_PASSWORD", scriptPassword)
	both := sides{t, ipfsClusterSide(t), pinfoldSide(t)}

	// Healthy, and a member full.
	both.awaitAble(3)
	both.do("add for two chosen members", func(s *side) any { return s.add("chosen", 2, "--allocations", s.ids[1]+","+s.ids[2]) })
	both.do("add while a member is full", func(s *side) any { return s.addMany("full", 3) })
	both.see("a pin", func(s *side) any { return s.words("/pins/" + s.cids["chosen"]) })
	both.see("the list", func(s *side) any { return s.words("/pins") })
	both.see("a filtered list", func(s *side) any { return s.words("/pins?filter=pinned") })
	both.see("no errors", func(s *side) any { return s.words("/pins?filter=error") })
	both.see("the Pinning Service", func(s *side) any { return s.isPinnedAtService("chosen") })

	for _, query := range []string{
		"name=a&name=b&meta-k=v", "name=b&replication=2&replication-min=1", "name=b&wait=true&tags=none&split=true&allocations=x",
		"name=b&expire-at=2100-01-01T00:00:00Z&expire-in=1h", "replication=two", "mode=direct",
	} {
		both.do("pin again with "+query, func(s *side) any { return s.pin("/pins/" + s.cids["full0"] + "?" + query) })
	}
	both.do("add to pin again", func(s *side) any { return s.add("again", 2, "--allocations", s.ids[1]+","+s.ids[2]) })
	both.do("a new name leaves a pin where it is", func(s *side) any { return s.holders("again", "name=new&replication=2") })
	both.do("more preferred members than copies", func(s *side) any {
		return s.holders("again", "replication=2&user-allocations="+strings.Join(s.ids, ","))
	})
	both.do("a large limit", func(s *side) any { return s.ask("GET", s.pinning, "/pins?limit=5000").status })
	both.do("pin a path", func(s *side) any { return s.pin("/pins/ipld/" + s.cids["full1"] + "?name=c") })
	both.do("an unknown metric", func(s *side) any { return s.ask("GET", s.rest, "/monitor/metrics/none?_=1").body })
	both.do("pin rm --wait", func(s *side) any {
		_, ok := s.ctl("pin", "rm", "--wait", "--wait-timeout", "1m", s.cids["full2"])
		return ok
	})

	// A member off.
	both.stop(2)
	both.awaitAble(2)
	both.do("add while a member is off", func(s *side) any { return s.addMany("off", 2) })
	both.see("a new pin", func(s *side) any { return s.words("/pins/" + s.cids["off0"]) })
	both.see("an old pin", func(s *side) any { return s.words("/pins/" + s.cids["chosen"]) })
	both.do("add for too many", func(s *side) any { return s.add("many", 4) })

	// The holders dead.
	both.stop(1)
	both.see("a pin without holders", func(s *side) any { return s.words("/pins/" + s.cids["chosen"]) })
	both.see("the Pinning Service without holders", func(s *side) any { return s.isPinnedAtService("chosen") })

	// A node down.
	both.do("add for the first member", func(s *side) any { return s.add("own", 1, "--allocations", s.ids[0]) })
	both.do("its node stops", func(s *side) any { s.kubos[0].Kill(); return nil })
	both.see("a pin without its node", func(s *side) any { return s.words("/pins/" + s.cids["own"]) })
}

const scriptPassword = "the same password on every pod"

// side is one of the two clusters. All requests go to its first member.
type side struct {
	t             *testing.T
	rest, pinning string // URLs
	kubos         []*kubotest.Daemon
	ids           []string
	stops         []func()
	cids          map[string]string // by name
}

func newSide(t *testing.T, last ...kubotest.Config) *side {
	s := &side{t: t, cids: map[string]string{}}
	s.kubos = []*kubotest.Daemon{kubotest.Start(t), kubotest.Start(t), kubotest.Start(t), kubotest.Start(t, last...)}
	for i, kubo := range s.kubos {
		for _, other := range s.kubos[:i] {
			kubo.Run("swarm", "connect", other.Addresses()[0])
		}
	}
	return s
}

func ipfsClusterSide(t *testing.T) *side {
	s := newSide(t, kubotest.Set("Datastore.StorageMax", "1B"))
	var peers []*ipfsclustertest.Peer
	for _, kubo := range s.kubos {
		p := newIPFSCluster(t).Peer
		p.Pinning = testnettest.FreePort(t)
		p.Configure(t, kubo.API)
		p.Set(t, "cluster.replication_factor_min", 2) // pinfold's default
		p.Set(t, "cluster.replication_factor_max", 3)
		p.Set(t, "cluster.monitor_ping_interval", "5s") // a busy computer must not look like a dead one
		p.Set(t, "consensus.crdt.batching.max_batch_size", 0)
		p.Set(t, "consensus.crdt.rebroadcast_interval", "2s")
		p.Start(t, peers)
		p.AwaitMembers(t, 0)

		peers = append(peers, p)
		s.ids = append(s.ids, p.ID)
		s.stops = append(s.stops, func() { p.Stop(t) })
	}

	s.rest = "http://127.0.0.1:" + peers[0].REST
	s.pinning = "http://127.0.0.1:" + peers[0].Pinning
	return s
}

func pinfoldSide(t *testing.T) *side {
	s := newSide(t)
	var settings [][]string
	for _, kubo := range s.kubos {
		settings = append(settings, []string{"ipfs.node=kubo", "ipfs.api=" + kubo.API, "api.listen=127.0.0.1:0", "give=1GB",
			"network.heartbeat=5s", "tracker.outage=20s", "tracker.grace=1s", "tracker.keep=0s"})
	}
	pinning := "127.0.0.1:" + testnettest.FreePort(t)
	settings[0] = append(settings[0], "pinning.listen="+pinning)
	settings[3] = append(settings[3], "tracker.reserve=1000TB")

	peers := startClusterWith(t, settings)
	for _, p := range peers {
		s.ids = append(s.ids, decodeAll[struct{ ID string }](s.ask("GET", p.rest, "/id"))[0].ID)
		s.stops = append(s.stops, p.stop)
	}

	s.rest = peers[0].rest
	s.pinning = "http://" + pinning
	if r := s.ask("GET", s.rest, "/tokens"); r.status != http.StatusForbidden {
		t.Errorf("the password does an admin's work: %d", r.status)
	}
	return s
}

// ask sends a request as a script in another container would.
func (s *side) ask(method, base, path string) answer {
	header := map[string]string{"Host": "cluster0", "User-Agent": "Mozilla/5.0 PowerShell/7", "Accept": "*/*", "Authorization": "Bearer " + scriptPassword}
	return ask(s.t, base, request{method: method, path: path, header: header})
}

func decodeAll[T any](r answer) (all []T) {
	for d := json.NewDecoder(strings.NewReader(r.body)); ; {
		var v T
		if d.Decode(&v) != nil {
			return all
		}
		all = append(all, v)
	}
}

func (s *side) ctl(args ...string) (out string, ok bool) {
	host := strings.Replace(s.rest, "http://127.0.0.1:", "/ip4/127.0.0.1/tcp/", 1)
	cmd := exec.Command("ipfs-cluster-ctl", append([]string{"--host", host, "--force-http", "--basic-auth", "ci:" + scriptPassword}, args...)...)
	cmd.Stderr = s.t.Output()
	raw, err := cmd.Output()
	return strings.TrimSpace(string(raw)), err == nil
}

// add reports whether `add --wait` succeeds.
func (s *side) add(name string, copies int, flags ...string) (ok bool) {
	path := filepath.Join(s.t.TempDir(), name)
	if err := os.WriteFile(path, []byte(name), 0o600); err != nil {
		s.t.Fatal(err)
	}
	args := []string{"add", "-Q", "--wait", "--wait-timeout", "3m", "--rmin", fmt.Sprint(copies), "--rmax", fmt.Sprint(copies)}
	s.cids[name], ok = s.ctl(slices.Concat(args, flags, []string{path})...)
	return ok
}

// addMany adds several files, because the holders depend on the CID.
func (s *side) addMany(name string, copies int) (results []bool) {
	for i := range 4 {
		results = append(results, s.add(fmt.Sprint(name, i), copies))
	}
	return results
}

// pin returns the options of the resulting pin.
func (s *side) pin(path string) any {
	r := s.ask("POST", s.rest, path)
	if r.status != http.StatusOK {
		return "an error"
	}
	p := decodeAll[map[string]any](r)[0]
	metadata, _ := p["metadata"].(map[string]any)
	return []any{p["cid"], p["name"], p["mode"], p["replication_factor_min"], p["replication_factor_max"], p["expire_at"], metadata, p["tags"], p["split"]}
}

// holders pins a file again, and returns the numbers of the members that it is allocated to.
func (s *side) holders(name, query string) (members []int) {
	r := s.ask("POST", s.rest, "/pins/"+s.cids[name]+"?"+query)
	for _, id := range decodeAll[struct{ Allocations []string }](r)[0].Allocations {
		members = append(members, slices.Index(s.ids, id))
	}
	slices.Sort(members)
	return members
}

// words returns the sorted statuses in the peer_map of each CID.
func (s *side) words(path string) map[string][]string {
	type status struct {
		CID     string
		PeerMap map[string]struct{ Status string } `json:"peer_map"`
	}

	out := map[string][]string{}
	for _, st := range decodeAll[status](s.ask("GET", s.rest, path)) {
		for _, entry := range st.PeerMap {
			out[st.CID] = append(out[st.CID], entry.Status)
		}
		slices.Sort(out[st.CID])
	}
	return out
}

func (s *side) isPinnedAtService(name string) bool {
	return strings.Contains(s.ask("GET", s.pinning, "/pins/"+s.cids[name]).body, `"status":"pinned"`)
}

type sides struct {
	t               *testing.T
	oracle, pinfold *side
}

func (b sides) compare(f func(*side) any) (string, error) {
	want, got := fmt.Sprint(f(b.oracle)), fmt.Sprint(f(b.pinfold))
	if got != want {
		return "", fmt.Errorf("ipfs-cluster gives %s, but pinfold %s", want, got)
	}
	return want, nil
}

// do compares the results of something that can be done only once.
func (b sides) do(what string, f func(*side) any) {
	b.t.Helper()
	result, err := b.compare(f)
	if err != nil {
		b.t.Errorf("compare %s: %v", what, err)
	}
	b.t.Logf("%s: %s", what, result)
}

// see waits until both clusters show the same.
func (b sides) see(what string, f func(*side) any) {
	b.t.Helper()
	var result string
	testnettest.Poll(b.t, 2*testTimeout, what, func() (err error) { // a dead node takes a minute to show
		result, err = b.compare(f)
		return err
	})
	b.t.Logf("%s: %s", what, result)
}

func (b sides) stop(member int) {
	b.oracle.stops[member]()
	b.pinfold.stops[member]()
}

// awaitAble waits until ipfs-cluster knows that so many members can take pins, besides the full one.
func (b sides) awaitAble(members int) {
	testnettest.Poll(b.t, testTimeout, "ipfs-cluster has noticed", func() error {
		for metric, want := range map[string]int{"freespace": members, "ping": members + 1, "tag:group": members + 1} {
			if n := strings.Count(b.oracle.ask("GET", b.oracle.rest, "/monitor/metrics/"+metric).body, `"peer"`); n != want {
				return fmt.Errorf("it has the metric %s of %d members", metric, n)
			}
		}
		return nil
	})
}
