package follow_test

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/cluster/follow"
	"github.com/pinfold/pinfold/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// One of the holders uses another cluster as its IPFS node.
func TestFollowedFolderIsLargerThanItsMemberLends(t *testing.T) {
	tiertest.Second(t, "waits for parts in real time")
	t.Parallel()
	embedded := func(give string) map[string]string {
		return map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": give, "tracker.reserve": "1MB"}
	}
	none := &daemontest.Rig{T: t}
	below, r := none.NewCluster("below", 1, embedded("100MB")), none.NewCluster("above", 0, nil)
	adder, reader := r.Join(embedded("3MB")), r.Join(embedded("12MB"))
	linked := r.JoinAbove(below, map[string]string{"give": "12MB"})
	dir := filepath.Join(t.TempDir(), "films")
	write := func(n int, seed byte) {
		writeOldFile(t, filepath.Join(dir, fmt.Sprint(n)), string(daemontest.Noise(seed, 1<<20)))
	}
	for n := range 6 {
		write(n, byte(n))
	}

	adder.Follow(t, follow.SourceRequest{Source: dir, Name: "films"})
	write(6, 99)
	versions := syncSource(t, adder, "films").Versions
	if len(versions) != 2 || len(syncSource(t, adder, "films").Versions) != 2 {
		t.Fatalf("versions: %+v", versions)
	}
	if s, err := linked.Status(t.Context(), versions[0].CID, false); err != nil || s.Archive == nil || len(s.Pins[0].Include) > 0 {
		t.Fatalf("status: %+v, %v", s, err)
	}

	r.End(adder)
	for _, p := range []*daemontest.Peer{linked, reader} {
		for n, seed := range map[int]byte{0: 0, 6: 99} {
			body, _, err := p.Read(t.Context(), fmt.Sprint(versions[0].CID, "/", n))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, daemontest.Noise(seed, 1<<20)) {
				t.Errorf("file %d: %d bytes, %v", n, len(got), err)
			}
			body.Close()
		}
	}
}
