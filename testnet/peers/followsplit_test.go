//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// One of the holders uses another cluster as its IPFS node.
func TestFollowedFolderIsLargerThanItsMemberLends(t *testing.T) {
	tiertest.Second(t, "waits for parts in real time")
	t.Parallel()
	embedded := func(give string) map[string]string {
		return map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": give, "tracker.reserve": "1MB"}
	}
	none := &daemontest.Rig{T: t}
	below := none.NewCluster("below", 1, embedded("100MB"))
	r := none.NewCluster("above", 0, nil)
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
	if s, err := linked.Status(t.Context(), versions[0].CID, false); err != nil || s.Split == nil || len(s.Pins[0].Include) > 0 {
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

// splitFolder returns two members, and a folder that the first one follows in parts with one copy each.
func splitFolder(t *testing.T, options follow.FolderOptions) (r *daemontest.Rig, dir string, root cid.Cid) {
	r = &daemontest.Rig{T: t}
	dir = filepath.Join(t.TempDir(), "films")
	for _, give := range []string{"3MB", "20MB"} {
		r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": give, "tracker.reserve": "1MB"})
	}
	for n := range 4 {
		writeOldFile(t, filepath.Join(dir, fmt.Sprint(n)), string(daemontest.Noise(byte(n), 1<<20)))
	}

	request := follow.SourceRequest{Source: dir, Folder: options, Options: map[string]string{"split": "true", "replication": "1"}}
	return r, dir, r.Peers[0].Follow(t, request).Versions[0].CID
}

func TestSplitFolderIsMendedFromItsOriginals(t *testing.T) {
	tiertest.Second(t, "waits for parts in real time")
	t.Parallel()
	r, _, root := splitFolder(t, follow.FolderOptions{})
	adder, holder := r.Peers[0], r.Peers[1]
	awaitCopies := func(want int) {
		t.Helper()
		kubotest.Eventually(t, tiertest.Hang, fmt.Sprint("the folder has ", want, " copies"), func() error {
			s, err := adder.Status(t.Context(), root, false)
			if err == nil && s.Copies != want {
				err = fmt.Errorf("it has %d", s.Copies)
			}
			return err
		})
	}
	awaitCopies(1)
	syncSource(t, adder, "films") // files that were new in the first pass are now in the index

	r.End(holder)
	for _, name := range []string{"blocks", "pins.db"} {
		daemontest.NoError(t, os.RemoveAll(filepath.Join(holder.Dir.Path("ipfs"), name)))
	}
	r.Run(holder)
	awaitCopies(0)

	if versions := syncSource(t, adder, "films").Versions; len(versions) != 1 || versions[0].CID != root {
		t.Errorf("versions: %+v", versions)
	}
	awaitCopies(1)
}

func TestSplitFolderGetsNewPermissionsWithIgnoreCtime(t *testing.T) {
	tiertest.Second(t, "waits for parts in real time")
	t.Parallel()
	r, dir, _ := splitFolder(t, follow.FolderOptions{IgnoreCtime: new(true)})
	adder := r.Peers[0]
	file := filepath.Join(dir, "0")
	syncSource(t, adder, "films") // files that were new in the first pass are now in the index

	daemontest.NoError(t, os.Chmod(file, 0o400))
	got := syncSource(t, adder, "films").Versions
	want := daemontest.Must(adder.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: "films", Reread: true})).Versions
	if len(got) != 2 || got[0].CID != want[0].CID {
		t.Errorf("the versions are %+v, but reading all files gives %+v", got, want)
	}
}
