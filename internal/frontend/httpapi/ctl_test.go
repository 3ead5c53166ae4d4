//go:build secondtier

package httpapi

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// TestClusterCtl runs ipfs-cluster-ctl against the server, if the program is installed.
func TestClusterCtl(t *testing.T) {
	ctl := tiertest.Program(t, "ipfs-cluster-ctl")

	s := serve(t, Config{})
	s.entries = []health.Finding{{Code: "ipfs-offline", Severity: health.Error, Title: "t", Since: time.Unix(1.7e9, 0)}}
	host, port, _ := net.SplitHostPort(strings.TrimPrefix(s.tcp, "http://"))
	id := testCID("x").String()
	s.files["/ipfs/"+id+"/a"] = "data"
	s.put(pinset.Pin{CID: testCID("x"), Name: "holiday"}, pinset.Pin{CID: testCID("y"), Name: "holiday"}) // the fake stores no request
	file := filepath.Join(t.TempDir(), "hello.txt")
	if err := os.WriteFile(file, []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}

	self := testPeer("self").String()
	for _, row := range []struct {
		args string
		fail bool
		says []string
	}{
		{"id", false, []string{self, "me", "Sees 1 other peers"}},
		{"version", false, []string{"1.2.3"}},
		{"peers ls", false, []string{self, "bob", "Sees 1 other peers"}},
		{"pin add --name holiday --rmin 2 --rmax 3 --metadata k=v --mode direct --expire-in 48h --allocations " + self + " --no-status " + id, false, []string{id, "holiday", "2--3", "Direct", "Metadata: yes"}},
		{"pin add --wait-timeout 1s --no-status /ipfs/" + id + "/a", false, []string{testCID("a").String()}},
		{"pin ls", false, []string{id, self, testPeer("bob").String()}},
		{"pin ls " + id, false, []string{id}},
		{"pin ls --filter all", false, []string{id}},
		{"pin update " + id + " " + testCID("y").String(), false, []string{testCID("y").String(), "holiday"}},
		{"status " + id, false, []string{"me", "PINNED", "bob", "PIN_ERROR", "no provider", "Attempts: 3"}},
		{"status", false, []string{id}},
		{"status --filter pinned,error --local", false, []string{id}},
		{"status --filter queued", false, nil},
		{"recover " + id, false, []string{"PINNED"}},
		{"recover", false, []string{id}},
		{"health graph", false, []string{testPeer("bob").String()}},
		{"health metrics", false, []string{"ping", "freespace"}},
		{"health metrics freespace", false, []string{testPeer("bob").String() + " | freespace: 0"}},
		{"health bandwidth", false, []string{"/meshsub/1.2.0"}},
		{"health alerts", false, []string{"ipfs-offline"}},
		{"add " + file, false, []string{"added", testCID("hello.txt").String(), "hello.txt"}},
		{"add --cid-version 1 --name n -w --no-stream " + file, false, []string{"hello.txt"}},
		{"ipfs gc", false, []string{testCID("a").String(), testCID("b").String()}},
		{"pin rm " + id, false, []string{id}},
		{"pin rm " + id, true, []string{"not in the pinset", "404"}},
		{"peers rm " + testPeer("bob").String(), false, nil},
		{"pin add --rmin 5 --rmax 3 --no-status " + id, true, []string{"replication"}},
	} {
		s.mu.Lock()
		s.err = nil
		if row.fail && strings.HasPrefix(row.args, "pin rm") {
			s.err = pinset.NotFound("pin %s: not in the pinset", id)
		}
		s.mu.Unlock()

		ctx, cancel := context.WithTimeout(context.Background(), tiertest.Hang)
		args := append([]string{"--host", "/ip4/" + host + "/tcp/" + port, "--basic-auth", "me:admin", "--force-http"}, strings.Fields(row.args)...)
		out, err := exec.CommandContext(ctx, ctl, args...).CombinedOutput()
		cancel()
		if (err != nil) != row.fail {
			t.Errorf("%s: error = %v, want failure: %t\n%s", row.args, err, row.fail, out)
		}
		for _, word := range row.says {
			if !strings.Contains(string(out), word) {
				t.Errorf("%s: no %q in\n%s", row.args, word, out)
			}
		}
	}
}
