package folder

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"golang.org/x/sys/unix"
)

func TestWriteThroughAMappingChangesTheListing(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("/var/tmp", "pinfold") // the usual folder can be in memory, where no page is ever written
	if err != nil {
		t.Skip(err)
	}
	defer func() { check(os.RemoveAll(dir)) }()
	var system unix.Statfs_t
	check(unix.Statfs(dir, &system))
	if system.Type != unix.EXT4_SUPER_MAGIC && system.Type != unix.XFS_SUPER_MAGIC {
		t.Skip("this file system is not known to date such a write")
	}

	f, err := os.Create(filepath.Join(dir, "db"))
	check(err)
	defer func() { check(f.Close()) }()
	check(f.Truncate(8192))
	mapped, err := unix.Mmap(int(f.Fd()), 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	check(err)
	defer func() { check(unix.Munmap(mapped)) }()

	writeAndScan := func(text string) *Tree {
		copy(mapped, text)
		<-time.After(50 * time.Millisecond) // the kernel dates the write in real time; see Stamp.isRecent
		tree, err := Scan(t.Context(), dir, Options{})
		check(err)
		return tree
	}
	first := writeAndScan("old")
	root, err := first.Open(t.Context(), Import{Read: func(string, Stamp) {}})
	check(err)
	for entries := files.ToDir(root).Entries(); entries.Next(); {
		_, err := io.Copy(io.Discard, files.ToFile(entries.Node()))
		check(err)
	}

	if first.Listing().IsUnchangedIn(writeAndScan("new").Listing()) {
		t.Error("the next scan would miss the write")
	}
}
