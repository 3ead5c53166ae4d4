package peers_test

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
)

// buildProgram builds pinfold and returns its path.
func buildProgram(b *testing.B) string {
	b.Helper()
	path := filepath.Join(b.TempDir(), "pinfold")
	cmd := exec.Command("go", "build", "-o", path, "github.com/pinfold/pinfold")
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("build pinfold: %v\n%s", err, out)
	}
	return path
}

// process is a running pinfold.
type process struct {
	*restclient.Client
	cmd    *exec.Cmd
	output bytes.Buffer
}

// runWith starts a peer with these settings.
func runWith(b *testing.B, path string, dir datadir.Dir, set ...string) (*process, time.Duration) {
	b.Helper()
	args := []string{"--dir", string(dir), "up"}
	for _, s := range append(set, "network.listen=/ip4/127.0.0.1/tcp/0", "network.mdns=false", "network.bootstrap=", "network.port_map=false", "api.listen=", "gateway.listen=", "proxy.listen=", "ipfs.listen=/ip4/127.0.0.1/tcp/0") {
		args = append(args, "--set", s)
	}

	p := &process{cmd: exec.Command(path, args...), Client: restclient.New(dir.Socket(), "")}
	p.cmd.Stdout, p.cmd.Stderr = &p.output, &p.output
	begin := time.Now()
	if err := p.cmd.Start(); err != nil {
		b.Fatal(err)
	}

	for tick := time.NewTicker(2 * time.Millisecond); time.Since(begin) < daemontest.Timeout; <-tick.C {
		if _, err := p.Version(b.Context()); err == nil {
			tick.Stop()
			return p, time.Since(begin)
		}
	}

	p.end(b, syscall.SIGKILL)
	b.Fatalf("no answer from pinfold:\n%s", p.output.String())
	return nil, 0
}

func (p *process) end(b *testing.B, sig syscall.Signal) {
	b.Helper()
	p.Close()
	if err := p.cmd.Process.Signal(sig); err != nil {
		b.Error(err)
	}
	_ = p.cmd.Wait() // expected after a kill
}

// join makes the stopped peer in dir a member.
func join(b *testing.B, path string, dir datadir.Dir, invite string) {
	b.Helper()
	if out, err := exec.Command(path, "--dir", string(dir), "join", invite).CombinedOutput(); err != nil {
		b.Fatalf("join: %v\n%s", err, out)
	}
}

// resident returns the resident memory of the process in MiB.
func (p *process) resident(b *testing.B) float64 { return p.memory(b, "VmRSS:") }

func (p *process) memory(b *testing.B, line string) float64 {
	b.Helper()
	f, err := os.Open(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()

	for lines := bufio.NewScanner(f); lines.Scan(); {
		if rest, ok := strings.CutPrefix(lines.Text(), line); ok {
			var kib float64
			if _, err := fmt.Sscan(rest, &kib); err != nil {
				b.Fatal(err)
			}
			return kib / 1024
		}
	}

	b.Fatalf("no %s", line)
	return 0
}

// listed returns how long it takes from begin until all pins were listed.
func (p *process) listed(b *testing.B, pins int) time.Duration {
	b.Helper()
	begin := time.Now()
	n := 0
	for _, err := range p.Pins(b.Context()) {
		if err != nil {
			b.Fatal(err)
		}
		n++
	}
	if n != pins {
		b.Fatalf("listed %d of %d pins", n, pins)
	}
	return time.Since(begin)
}

// pause waits until the work of the start is done.
func pause(d time.Duration) { <-time.After(d) }
