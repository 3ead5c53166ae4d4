//go:build secondtier

package peers_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// peak returns the highest resident memory of the process in MiB.
func (p *process) peak(b *testing.B) float64 { return p.memory(b, "VmHWM:") }

// spent returns the processor time of the process.
func (p *process) spent(b *testing.B) time.Duration {
	b.Helper()
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}
	fields := strings.Fields(string(raw[strings.LastIndexByte(string(raw), ')')+1:]))
	var user, system int64
	if _, err := fmt.Sscan(fields[11]+" "+fields[12], &user, &system); err != nil {
		b.Fatal(err)
	}
	const tick = 10 * time.Millisecond // clock ticks per second, the same on all Linux systems
	return time.Duration(user+system) * tick
}

func schedLatency(b *testing.B) string {
	raw, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		b.Fatal(err)
	}
	return strings.Fields(string(raw))[0]
}

// BenchmarkMillionPeer measures the real program with a million pins after a compaction:
// bytes on disk, the start after a stop and after kill -9, and resident memory. A new
// member then joins over a connection with a round trip of 100 ms.
func BenchmarkMillionPeer(b *testing.B) {
	path := buildProgram(b)
	for _, store := range []string{"badger", "pebble"} {
		b.Run(store, func(b *testing.B) {
			for b.Loop() {
				benchMillionPeer(b, path, store)
			}
		})
	}
}

func benchMillionPeer(b *testing.B, path, store string) {
	r := million(b, map[string]string{"state.store": store})
	p := r.Peers[0]
	begin := time.Now()
	cpu := daemontest.CPUTime()
	if err := p.Compact(b.Context()); err != nil {
		b.Fatal(err)
	}

	kubotest.Eventually(b, time.Hour, "a new epoch has begun", func() error {
		s, err := p.StateInfo(b.Context())
		if err == nil && s.Epoch == 0 {
			err = errors.New("not yet")
		}
		return err
	})

	b.Logf("epoch after %s, %s of processor, load %s", time.Since(begin).Round(time.Second), (daemontest.CPUTime() - cpu).Round(time.Second), schedLatency(b))
	r.End(p)
	dir, err := stateDir(p.Dir)
	if err != nil {
		b.Fatal(err)
	}

	b.ReportMetric(float64(diskBytes(b, dir))/float64(*millionPins), "disk-B/pin")

	kubo := httptest.NewServer(ipfsclienttest.KuboAPI(p.Node))
	defer kubo.Close()
	up, _ := runWith(b, path, p.Dir, "ipfs.node=kubo", "ipfs.api="+kubo.URL, "give=1TB")
	up.calm(b)
	b.ReportMetric(up.resident(b), "idle-MiB")
	b.ReportMetric(up.peak(b), "start-peak-MiB")
	b.Logf("idle after %s of processor, load %s", up.spent(b), schedLatency(b))
	up.listed(b, *millionPins)
	up.calm(b)
	b.ReportMetric(up.resident(b), "listed-MiB")
	for _, tc := range []struct {
		name string
		last syscall.Signal
	}{{"stop", syscall.SIGTERM}, {"kill", syscall.SIGKILL}} {
		up.end(b, tc.last)
		var ready time.Duration
		up, ready = runWith(b, path, p.Dir, "ipfs.node=kubo", "ipfs.api="+kubo.URL, "give=1TB")
		b.ReportMetric(float64(ready.Milliseconds()), "ready-"+tc.name+"-ms")
		b.Logf("ready after %s in %s, %s of processor, load %s", tc.name, ready.Round(time.Millisecond), up.spent(b), schedLatency(b))
	}

	up.calm(b)
	joinMillion(b, path, up)
	up.end(b, syscall.SIGTERM)
}

// joinMillion lets a new peer join over a slow connection.
func joinMillion(b *testing.B, path string, at *process) {
	const roundTrip = 100 * time.Millisecond
	r := &daemontest.Rig{T: b, Peers: []*daemontest.Peer{{Client: at.Client}}}
	inv := farInvite(b, r, roundTrip)
	dir := datadir.Dir(filepath.Join(b.TempDir(), "j"))
	begin := time.Now()
	before := at.spent(b)
	join(b, path, dir, inv)
	fresh, _ := runWith(b, path, dir, "ipfs.node=kubo", "ipfs.api=http://127.0.0.1:1")
	kubotest.Eventually(b, time.Hour, "the new peer has all pins", func() error {
		a, err := fresh.Get(b.Context(), members.GetAgreement)
		if err == nil && int(a.Count) != *millionPins {
			err = fmt.Errorf("count = %d, want %d", a.Count, *millionPins)
		}
		return err
	})

	b.ReportMetric(time.Since(begin).Seconds(), "join-s")
	b.ReportMetric(fresh.peak(b), "join-peak-MiB")
	b.ReportMetric(at.peak(b), "serve-peak-MiB")
	b.Logf("joined with %s of processor, the other %s, load %s", fresh.spent(b), at.spent(b)-before, schedLatency(b))
	fresh.end(b, syscall.SIGTERM)
}

// calm waits until a process has been nearly idle for ten seconds.
func (p *process) calm(b *testing.B) {
	b.Helper()
	last := p.spent(b)
	for quiet := 0; quiet < 10; {
		pause(time.Second)
		now := p.spent(b)
		quiet++
		if now-last > 50*time.Millisecond {
			quiet = 0
		}
		last = now
	}
}
