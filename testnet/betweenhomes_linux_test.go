//go:build secondtier

package testnet_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var homesPhotos = flag.Int("real.photos", 20, "number of photos in BenchmarkBetweenHomes")

const photoBytes = 3_000_000

// The homes of BenchmarkBetweenHomes. Those before thirdFriend stay on all the time.
const (
	aliceHome = iota
	_
	_
	thirdFriend
	newComputer
	readerHome
	homeCount
)

// BenchmarkBetweenHomes measures how near real peers come to what thin lines allow, and prints a table.
func BenchmarkBetweenHomes(b *testing.B) {
	tiertest.Root(b, "for network namespaces")
	b.Setenv("PATH", filepath.Dir(kubotest.Binary(b))+string(os.PathListSeparator)+os.Getenv("PATH"))

	table := comparison{benchmark: "BenchmarkBetweenHomes", picture: "between-homes.svg", notes: []string{
		"Each figure is a multiple of the time that the lines allow, so 1 is the best possible.",
		fmt.Sprintf("Each home has %.0f Mbit/s up and %.0f down, and a round trip takes %d ms. The photos have %d MB.",
			lineUp*8/1e6, lineDown*8/1e6, lineTrip.Milliseconds(), *homesPhotos*photoBytes/1e6),
	}}
	for run := range *realRuns {
		for _, who := range contenders() {
			b.Run(fmt.Sprintf("run=%d/%s", run+1, who.name), func(b *testing.B) {
				table.add(who.name, newStreet(b, who).measureAll())
				b.ReportMetric(0, "ns/op") // hide ns/op, which includes the time to start the peers
			})
		}
	}
	table.publish(b)
}

// street is one run of a contender, with each peer in a home of its own.
type street struct {
	b        *testing.B
	who      contender
	dir      string
	internet *testnet.Internet
	uplinks  []*wire
	kubos    map[int]string // the addresses of the running Kubos, by home
	root     string         // the CID of the photos
}

func newStreet(b *testing.B, who contender) *street {
	name := fmt.Sprint("pinfold-lines-", os.Getpid())
	internet, err := testnet.NewInternet(b.Context(), name)
	must(b, err)
	dir, err := os.MkdirTemp("", "pf") // paths of unix sockets must be short
	must(b, err)
	b.Cleanup(func() { must(b, errors.Join(internet.Close(), os.RemoveAll(dir))) })

	s := &street{b: b, who: who, dir: dir, internet: internet, kubos: map[int]string{}}
	var namespaces []string
	for home := range homeCount {
		namespaces = append(namespaces, fmt.Sprint(name, "-", home))
		must(b, os.Mkdir(s.path(home), 0o700))
	}
	s.uplinks = connectLines(b, namespaces)

	must(b, os.Mkdir(s.path(aliceHome, "photos"), 0o700))
	for i := range *homesPhotos {
		must(b, os.WriteFile(s.path(aliceHome, "photos", fmt.Sprint(i)), photoNumber(i), 0o600))
	}
	return s
}

func photoNumber(i int) []byte { return ipfsclienttest.Noise(fmt.Sprint("photo ", i), photoBytes) }

// measureAll measures each row. Before the next one, it switches a home off, so that three have the photos.
func (s *street) measureAll() []figure {
	for home := range thirdFriend + 1 {
		s.startKubo(home)
		s.join(home, "20GB")
	}
	spread := s.measure("add", lineUp, func() {
		s.add()
		for home := range thirdFriend + 1 {
			s.awaitCopy(home)
		}
	})
	s.checkPhotos(s.get(thirdFriend))
	s.switchOff(thirdFriend)

	const fromThree = min(3*lineUp, lineDown)
	s.startKubo(newComputer)
	gather := s.measure("join", fromThree, func() {
		s.join(newComputer, "20GB")
		s.awaitCopy(newComputer)
	})
	s.checkPhotos(s.get(newComputer))
	s.switchOff(newComputer)

	s.startKubo(readerHome)
	if !isIPFSCluster(s.who.exe) { // there, only Kubo reads
		s.join(readerHome, "0")
	}
	var got string
	get := s.measure("get", fromThree, func() { got = s.get(readerHome) })
	s.checkPhotos(got)

	return []figure{
		{"Alice adds photos, and all keep them", "×", spread},
		{"a new computer fetches from three friends", "×", gather},
		{"`get` from three friends", "×", get},
	}
}

// measure returns how many times longer a step takes than the photos need at the given rate.
// It also reports how many copies of them Alice has sent.
func (s *street) measure(name string, rate float64, step func()) float64 {
	<-time.After(8 * time.Second) // the members find each other
	onWire := float64(*homesPhotos) * photoBytes * packetSize / packetPayload
	before := s.uplinks[aliceHome].carried.Load()
	began := time.Now()
	step()

	took := time.Since(began).Seconds()
	s.b.ReportMetric(took, "s/"+name)
	s.b.ReportMetric(float64(s.uplinks[aliceHome].carried.Load()-before)/onWire, "copies-from-Alice/"+name)
	return took / (onWire / rate)
}

func (s *street) path(home int, names ...string) string {
	return filepath.Join(s.dir, fmt.Sprint(home), filepath.Join(names...))
}

// command returns a command that runs in a home. Its environment has no settings of this computer.
func (s *street) command(home int, args ...string) *exec.Cmd {
	node := "kubo"
	if s.who.embedded {
		node = "embedded"
	}
	cmd := s.internet.Command(fmt.Sprint(home), args...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + s.path(home), "IPFS_TELEMETRY=off",
		fmt.Sprint("PINFOLD_NAME=home", home), "PINFOLD_IPFS_NODE=" + node, "PINFOLD_NOTIFY_DESKTOP=false",
		"PINFOLD_NETWORK_BOOTSTRAP=", "PINFOLD_NETWORK_MDNS=false", "PINFOLD_NETWORK_PORT_MAP=false",
		"CLUSTER_SECRET=" + strings.Repeat("5e", 32),
		"CLUSTER_CRDT_REBROADCASTINTERVAL=2s", // by default, a newcomer waits up to a minute
	}
	return cmd
}

// run returns the output of a command in a home.
func (s *street) run(home int, args ...string) string {
	var problems bytes.Buffer
	cmd := s.command(home, args...)
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		s.b.Fatalf("%q in home %d: %v: %s", args, home, err, &problems)
	}
	return strings.TrimSpace(string(out))
}

// startKubo starts Kubo, if the contender needs one. It is connected to the others, because there is no DHT.
func (s *street) startKubo(home int) {
	if s.who.embedded {
		return
	}
	address := fmt.Sprintf("/ip4/%s/tcp/4001", homeIP(home))
	set := func(key, value string) []string { return []string{"config", "--json", key, value} }
	must(s.b, s.internet.StartKubo(s.b.Context(), fmt.Sprint(home), s.path(home, ".ipfs"), nil,
		set("Addresses.API", fmt.Sprintf(`["/ip4/127.0.0.1/tcp/5001", "/unix%s"]`, s.path(home, "kubo.sock"))),
		set("Addresses.Swarm", fmt.Sprintf(`[%q, "/ip4/%s/udp/4001/quic-v1"]`, address, homeIP(home))),
		set("Routing.Type", `"none"`), set("Provide.Enabled", "false"), set("Internal.Bitswap.BroadcastControl.Enable", "false")))

	for _, other := range s.kubos {
		s.run(home, "ipfs", "swarm", "connect", other)
	}
	s.kubos[home] = address + "/p2p/" + s.run(home, "ipfs", "id", "-f", "<id>")
}

// join starts a peer that keeps everything for which it has space, and waits until it answers.
func (s *street) join(home int, give string) {
	exe := s.who.exe
	start := func(args ...string) { testnettest.RunInBackground(s.b, s.command(home, args...), s.path(home, "log")) }
	await := func(args ...string) {
		testnettest.Poll(s.b, testnettest.Timeout, "the peer answers", func() error { return s.command(home, args...).Run() })
	}

	if isIPFSCluster(exe) {
		s.run(home, exe, "init", "--consensus", "crdt")
		args := []string{exe, "daemon"}
		if home != aliceHome {
			id, _, _ := strings.Cut(s.run(aliceHome, s.clusterCtl(), "id"), " ")
			args = append(args, "--bootstrap", fmt.Sprintf("/ip4/%s/tcp/9096/p2p/%s", homeIP(aliceHome), id))
		}
		start(args...)
		await(s.clusterCtl(), "id")
		return
	}

	if home != aliceHome {
		s.run(home, exe, "join", "--give", give, invitePattern.FindString(s.run(aliceHome, exe, "invite")))
	}
	start(exe, "up", "--give", give)
	await(exe, "health", "--alive")
	if home == aliceHome {
		s.run(home, exe, "policy", "set", "replication=all")
	}
}

// clusterCtl returns the path of ipfs-cluster's client.
func (s *street) clusterCtl() string {
	exe, err := exec.LookPath(filepath.Join(filepath.Dir(s.who.exe), "ipfs-cluster-ctl"))
	must(s.b, err)
	return exe
}

// switchOff stops the programs in a home.
func (s *street) switchOff(home int) {
	delete(s.kubos, home)
	s.run(home, "sh", "-c", `for pid in $(ip netns pids "$(ip netns identify)"); do [ $pid = $$ ] || kill $pid; done; true`)
}

func (s *street) add() {
	photos := s.path(aliceHome, "photos")
	if isIPFSCluster(s.who.exe) {
		s.root = s.run(aliceHome, s.clusterCtl(), "add", "-r", "-Q", "--local", photos)
	} else {
		s.root = s.run(aliceHome, s.who.exe, "add", "-rQ", photos)
	}
}

// awaitCopy waits until a home has pinned the photos.
func (s *street) awaitCopy(home int) {
	isPinned := func() bool {
		if isIPFSCluster(s.who.exe) {
			answer := askSocket(s.b, s.path(home, "kubo.sock"), http.MethodPost, "/api/v0/pin/ls?type=recursive")
			return bytes.Contains(answer, []byte(s.root))
		}
		answer := askSocket(s.b, datadir.Dir(s.path(home, ".pinfold")).Socket(), http.MethodGet, "/pins/"+s.root+"?local=true")
		return bytes.Contains(answer, []byte(`"status":"pinned"`))
	}

	for began := time.Now(); !isPinned(); <-time.After(200 * time.Millisecond) {
		if time.Since(began) > testnettest.Timeout {
			s.b.Fatalf("home %d has no copy after %v", home, testnettest.Timeout)
		}
	}
}

// get downloads the photos in a home, and returns their folder.
func (s *street) get(home int) (folder string) {
	program := s.who.exe
	if isIPFSCluster(program) {
		program = "ipfs"
	}
	folder = s.path(home, "got")
	s.run(home, program, "get", "-o", folder, s.root)
	return folder
}

func (s *street) checkPhotos(folder string) {
	for i := range *homesPhotos {
		got, err := os.ReadFile(filepath.Join(folder, fmt.Sprint(i)))
		must(s.b, err)
		if !bytes.Equal(got, photoNumber(i)) {
			s.b.Fatalf("photo %d in %s differs from Alice's", i, folder)
		}
	}
}
