//go:build secondtier

package longtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	length = flag.Duration("long", 0, "duration of the long run, such as 1h; without it, the run is skipped")
	outDir = flag.String("long.out", filepath.Join(os.TempDir(), "pinfold-long-run"), "directory for the samples, the plot, the profiles and the logs")
	exe    = flag.String("long.exe", "", "path of the pinfold program; default: build it from the source")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *length == 0 || *exe != "" {
		testnettest.Exe = *exe
		os.Exit(m.Run())
	}
	testnettest.Main(m)
}

// peers describes the peers of the run. A restart would hide a leak, so the rules apply to
// those that run all the time.
var peers = []peer{
	{"p1", "Kubo", false},
	{"p2", "Kubo", true},
	{"p3", "embedded", false},
	{"p4", "embedded", false},
	{"p5", "embedded", true},
}

type peer struct {
	name, node string
	restarts   bool
}

func (p peer) label() string {
	if p.restarts {
		return p.name + ", " + p.node + ", restarted"
	}
	return p.name + ", " + p.node
}

// testTimeout limits each operation. It is longer than a fault, because some operations wait for
// the end of one.
const testTimeout = 3 * time.Minute

type run struct {
	t         *testing.T
	net       *testnet.Network
	originals string // directory with the originals of all items, under their names
	start     time.Time

	mu     sync.Mutex
	done   map[string]int // successful operations by kind
	failed map[string]int
}

func TestLongRun(t *testing.T) {
	if *length == 0 {
		t.Skip("runs only with a duration: -long 1h")
	}
	r := newRun(t)
	ctx, cancel := context.WithTimeout(t.Context(), *length)
	defer cancel()

	var work sync.WaitGroup
	work.Go(func() { r.sample(ctx) })
	work.Go(func() { r.disturb(ctx) })
	work.Go(func() { r.changeFolders(ctx) })
	for _, w := range r.workers() {
		work.Go(func() { w.work(ctx) })
	}

	work.Wait()
	r.writeProfiles("end")
	r.readEverything()
	for _, kind := range slices.Sorted(maps.Keys(r.done)) {
		t.Logf("%s: %d done, %d failed", kind, r.done[kind], r.failed[kind])
		if r.done[kind] == 0 {
			t.Errorf("%s has never succeeded", kind)
		}
	}
	report(t, *outDir)
}

func newRun(t *testing.T) *run {
	t.Setenv("PATH", filepath.Dir(kubotest.Binary(t))+string(os.PathListSeparator)+os.Getenv("PATH"))
	env := []string{
		"PINFOLD_TRACKER_KEEP=0s", // so that the policy's trash alone decides
		"PINFOLD_IPFS_GC=true",    // otherwise a Kubo that is full of garbage waits for its owner
	}
	r := &run{t: t, originals: t.TempDir(), done: map[string]int{}, failed: map[string]int{}}
	r.must(os.MkdirAll(*outDir, 0o755))
	r.net = testnettest.Start(t, testnet.Options{Peers: len(peers), Kubos: 2, Give: "80MB", Env: env})
	t.Cleanup(func() {
		for _, p := range r.net.Peers {
			log, err := os.ReadFile(filepath.Join(p.Dir, "log"))
			r.must(errors.Join(err, os.WriteFile(filepath.Join(*outDir, p.Name+".log"), log, 0o644)))
		}
	})

	_, err := r.pinfold(r.net.Peers[0], "policy", "set", "trash=1m") // otherwise the trash fills the lent space
	if err != nil {
		t.Fatal(err)
	}

	r.start = time.Now()
	return r
}

// must fails the test after an error, but lets the run go on.
func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Errorf("%s: unexpected error: %v", r.clock(), err)
	}
}

func (r *run) clock() time.Duration { return time.Since(r.start).Round(time.Second) }

// warmUp returns the time during which the number of pins grows.
func warmUp(length time.Duration) time.Duration { return length / 3 }

// count records the result of an operation, and reports whether it succeeded. Operations may
// fail, because peers are cut off and killed.
func (r *run) count(kind string, err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.t.Logf("%s: %s failed: %v", r.clock(), kind, err)
		r.failed[kind]++
		r.done[kind] += 0 // list the kind even if it never succeeds
		return false
	}
	r.done[kind]++
	return true
}

// pinfold runs a command at a peer, and returns its output.
func (r *run) pinfold(p *testnet.Peer, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), testTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, testnettest.Exe, append([]string{"--dir", p.Dir}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s at %s: %w: %.400q", args[0], p.Name, err, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}

// disturb cuts the network and restarts peers. One round of faults takes a sixth of the run.
// Cut cannot separate two Kubos, so p1 and p2 stay on the same side.
func (r *run) disturb(ctx context.Context) {
	period := *length / 30
	faults := []func(time.Duration){
		func(d time.Duration) { r.cut(d, "p1,p2,p3", "p4,p5") },
		func(d time.Duration) { r.restart(d, r.net.Peers[4], true) },
		func(d time.Duration) { r.restart(d, r.net.Peers[1], false) },
		func(d time.Duration) { r.cut(d, "p1,p2,p4,p5") },
		func(d time.Duration) { r.restart(d, r.net.Peers[1], true) },
	}

	for i := 0; wait.Sleep(ctx, time.Until(r.start.Add(time.Duration(i)*period+period/3))) == nil && ctx.Err() == nil; i++ {
		if i == 10 { // the warm-up is over
			r.writeProfiles("start")
		}
		faults[i%len(faults)](period / 3)
	}
}

func (r *run) cut(duration time.Duration, groups ...string) {
	ctx, cancel := context.WithTimeout(r.t.Context(), duration+testTimeout)
	defer cancel()
	r.t.Logf("%s: cut %v", r.clock(), groups)
	err := errors.Join(r.net.Cut(ctx, groups...), wait.Sleep(ctx, duration), r.net.Heal(ctx))
	r.t.Logf("%s: healed", r.clock())
	r.count("cut", err)
	r.must(err)
}

func (r *run) restart(duration time.Duration, p *testnet.Peer, kill bool) {
	ctx, cancel := context.WithTimeout(r.t.Context(), duration+2*testTimeout)
	defer cancel()
	kind := "restart"
	stop := func() error { return p.Quit(ctx) }
	if kill {
		kind = "kill"
		stop = p.Kill
	}
	r.t.Logf("%s: %s %s", r.clock(), kind, p.Name)
	err := errors.Join(stop(), wait.Sleep(ctx, duration), p.Start(ctx))
	r.t.Logf("%s: %s is back", r.clock(), p.Name)
	r.count(kind, err)
	r.must(err)
}

func (r *run) writeProfiles(when string) {
	ctx, cancel := context.WithTimeout(r.t.Context(), testTimeout)
	defer cancel()
	dir, err := filepath.Abs(*outDir)
	r.must(err)
	for _, p := range r.net.Peers {
		r.must(p.WriteProfiles(ctx, filepath.Join(dir, p.Name+"-"+when)))
		r.must(os.WriteFile(filepath.Join(dir, p.Name+"-"+when+".files"), []byte(strings.Join(openFiles(p), "\n")+"\n"), 0o644))
	}
}

// readEverything waits until the cluster is calm, and deletes all unpinned blocks. Each peer
// must then return exactly the items that were added and not removed.
func (r *run) readEverything() {
	for _, p := range r.net.Peers {
		r.must(r.insist(func() error { return r.allSafe(p) }))
	}
	for _, p := range r.net.Peers {
		_, err := r.pinfold(p, "gc")
		r.must(err)
	}

	for _, p := range r.net.Peers {
		dir := filepath.Join(r.t.TempDir(), "all")
		_, err := r.pinfold(p, "get", "--all", "-o", dir)
		if err = errors.Join(err, compare(r.originals, dir)); err != nil {
			r.must(fmt.Errorf("read everything at %s: %w", p.Name, err))
			continue
		}
		items, err := os.ReadDir(r.originals)
		r.must(err)
		r.t.Logf("%s: %s has read all %d items back identically", r.clock(), p.Name, len(items))
	}
}

// allSafe returns an error unless a peer has the same pins as p1, and reports enough copies of each.
func (r *run) allSafe(p *testnet.Peer) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), testTimeout)
	defer cancel()
	for s, err := range p.Client.StatusAll(ctx, nil, nil) {
		if err != nil {
			return err
		}
		if !s.Stored() || s.Short > 0 {
			return fmt.Errorf("%s reports too few copies: %+v", p.Name, s)
		}
	}

	want, err1 := r.pinfold(r.net.Peers[0], "pin", "ls", "-q", "--all-versions")
	got, err2 := r.pinfold(p, "pin", "ls", "-q", "--all-versions")
	if got != want {
		return errors.Join(fmt.Errorf("%s and p1 have different pins", p.Name), err1, err2)
	}
	return errors.Join(err1, err2)
}

// insist repeats a function until it succeeds. After five minutes, it returns the last error.
func (r *run) insist(try func() error) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), testnettest.Timeout)
	defer cancel()
	for {
		if err := try(); err == nil || wait.Sleep(ctx, 5*time.Second) != nil {
			return err
		}
	}
}
