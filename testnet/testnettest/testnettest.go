package testnettest

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
)

// Exe is the path of the pinfold program, which Main or MainAsProgram provides.
var Exe string

// Main builds the pinfold program and runs the tests. Call it from TestMain.
func Main(m *testing.M) {
	flag.Parse()
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) (code int) {
	dir, err := os.MkdirTemp("", "pinfold-exe")
	if err == nil {
		Exe = filepath.Join(dir, "pinfold")
		if runtime.GOOS == "windows" {
			Exe += ".exe"
		}

		var out []byte
		if out, err = exec.Command("go", "build", "-o", Exe, "github.com/pinfold/pinfold").CombinedOutput(); err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "build pinfold:", err)
		return 1
	}
	defer os.RemoveAll(dir)
	return m.Run()
}

// Start starts a network. Its directory has a short path, because unix sockets need one.
func Start(t testing.TB, opts testnet.Options) *testnet.Network {
	t.Helper()

	dir, err := os.MkdirTemp("", "pft")
	if err != nil {
		t.Fatal(err)
	}

	opts.Dir = dir
	opts.Exe = cmp.Or(opts.Exe, Exe)
	opts.Give = cmp.Or(opts.Give, "10GB")
	n, err := testnet.Start(t.Context(), opts)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if t.Failed() {
			for _, p := range n.Peers {
				log, _ := os.ReadFile(filepath.Join(p.Dir, "log"))
				t.Logf("log of %s:\n%s", p.Name, log[max(0, len(log)-8000):])
			}
		}
		if err := n.Close(); err != nil {
			t.Errorf("close the network: %v", err)
		}
	})
	return n
}

// Timeout is how long tests wait for peers.
const Timeout = 5 * time.Minute

// Poll is like kubotest.Eventually, for a check that starts a program. After each try it pauses
// in proportion to the work, because tests that poll in parallel would leave the peers no
// processor time.
func Poll(t testing.TB, timeout time.Duration, what string, check func() error) {
	t.Helper()
	kubotest.Eventually(t, timeout, what, func() error {
		began := time.Now()
		err := check()
		if err != nil {
			Pause(time.Since(began))
		}
		return err
	})
}

// Pause waits between two tries of a check that has taken the given time.
func Pause(took time.Duration) { time.Sleep(min(4*took, time.Second)) }

// Add adds a file at a peer and returns its CID.
func Add(t *testing.T, p *testnet.Peer, content []byte, copies int) cid.Cid {
	t.Helper()
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)})
	var root cid.Cid
	for a, err := range p.Client.Add(t.Context(), dir, url.Values{"name": {"f"}, "replication": {fmt.Sprint(copies)}}) {
		if err != nil {
			t.Fatalf("add at %s: %v", p.Name, err)
		}
		if a.CID != nil {
			root = cid.MustParse(*a.CID)
		}
	}
	return root
}

// Read returns what a peer gives for a CID.
func Read(ctx context.Context, p *testnet.Peer, c cid.Cid) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	body, _, err := p.Client.Read(ctx, c.String())
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

// Blob returns about size bytes, which differ for each i.
func Blob(i, size int) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%d pinfold ", i), size/10)
}

// AwaitStored waits until a peer reports that a CID has a copy.
func AwaitStored(t *testing.T, p *testnet.Peer, k cid.Cid) {
	t.Helper()
	kubotest.Eventually(t, Timeout, "pinfold has a copy of "+k.String(), func() error {
		s, err := p.Client.Status(t.Context(), k, false)
		if err == nil && !s.Stored() {
			err = fmt.Errorf("holdings = %+v, want the pin stored", s.Holdings)
		}
		return err
	})
}

// AwaitPins waits until a Kubo has exactly the given pins. The values are the types of the
// pins. A wrapper counts as a pin of its item.
func AwaitPins(t *testing.T, kubo *kubotest.Daemon, want map[cid.Cid]string) {
	t.Helper()
	kubotest.Eventually(t, Timeout, "Kubo has the right pins", func() error { return checkPins(kubo, want) })
}

func checkPins(kubo *kubotest.Daemon, want map[cid.Cid]string) error {
	got := map[cid.Cid]string{}
	for _, kind := range []string{"direct", "recursive"} {
		for _, k := range strings.Fields(kubo.Run("pin", "ls", "-q", "--type="+kind)) {
			w, _ := wrapper.Parse(cid.MustParse(k))
			got[w.Item] = kind
			if w.Mode == pinset.Direct {
				got[w.Item] = "direct"
			}
		}
	}
	delete(got, cid.MustParse("QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn")) // Kubo pins this empty directory itself
	if !maps.Equal(got, want) {
		return fmt.Errorf("pins %v, want %v", got, want)
	}
	return nil
}

// Random returns random bytes. The same size gives the same bytes.
func Random(size int) []byte {
	out := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(out) // never fails
	return out
}

// The ports of FreePort lie below those that Linux, macOS and Windows choose by themselves.
const firstPort, portCount = 10_000, 22_000

var (
	portOffset = rand.Uint32N(portCount) // keeps test programs that run at the same time apart
	portsUsed  atomic.Uint32
)

// FreePort returns a TCP port that is free at the moment. It stays free until the test uses
// it, because neither the system nor this function gives it to a test that runs in parallel.
func FreePort(t testing.TB) (port string) {
	t.Helper()
	for range 100 {
		port = fmt.Sprint(firstPort + (portOffset+portsUsed.Add(1))%portCount)
		if config.Probe("127.0.0.1:"+port) == nil {
			return port
		}
	}
	t.Fatalf("100 ports are in use, the last one is %s", port)
	return ""
}
