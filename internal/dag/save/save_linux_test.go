package save

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// contentsOf returns the sorted contents of all files below a directory.
func contentsOf(t *testing.T, dir string) (contents []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		contents = append(contents, string(data))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	slices.Sort(contents)
	return contents
}

// checkAllAreSaved saves a tree three times, and checks that each file is there exactly once.
func checkAllAreSaved(t *testing.T, data tree, to string, wantRenamed int) {
	var want []string
	for _, e := range data {
		if !e.Dir {
			want = append(want, e.path())
		}
	}

	slices.Sort(want)
	for _, o := range []Options{{}, {IntoExisting: true}, {IntoExisting: true, Overwrite: true}} {
		r, err := One(t.Context(), data, "x", to, o)
		if err != nil || len(r.Problems) > 0 || len(r.Renamed) != wantRenamed {
			t.Fatalf("%+v: %+v, error %v", o, r, err)
		}
		if got := contentsOf(t, to); !slices.Equal(got, want) {
			t.Fatalf("%+v: saved %q, want %q", o, got, want)
		}
	}
}

// On exFAT, a.jpg and A.jpg are one name, so the second file would replace the first without an error.
func TestGetKeepsEveryFileOnExFAT(t *testing.T) {
	tiertest.Root(t, "to mount a disk image")
	top := t.TempDir()
	shell := func(script string) error {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = top
		return cmd.Run()
	}
	if err := shell(`truncate -s 20M image; mkfs.exfat image; mkdir disk; mount.exfat-fuse "$(losetup -f --show image)" disk`); err != nil {
		t.Skip("needs loop devices and the packages exfatprogs and exfat-fuse:", err)
	}
	defer func() {
		if err := shell(`umount disk; losetup -d "$(losetup -n -O NAME -j image)"`); err != nil {
			t.Error(err)
		}
	}()

	data := tree{dir("x", 0), file("x/a.jpg", 0o600), file("x/A.jpg", 0), file("x/ä", 0), file("x/Ä", 0), file("x/what?.txt", 0), file("x/\xff", 0),
		dir("x/d", 0), file("x/d/f", 0), dir("x/D", 0), file("x/D/f", 0), dir("x/10:30", 0), file("x/10:30/f", 0)}
	checkAllAreSaved(t, data, filepath.Join(top, "disk", "saved"), 6)

	r, err := One(t.Context(), tree{dir("x", 0), file("x/key", 0o600), symlink("x/l", "key")}, "x", filepath.Join(top, "disk", "link"), Options{})
	if err != nil || len(r.Problems) != 1 || r.Inexact != 1 {
		t.Errorf("a link and permissions: %+v, error %v", r, err)
	}
	checkZeros(t, filepath.Join(top, "disk", "zeros"))
}

func TestGetSavesNamesThatAreTooLong(t *testing.T) {
	long := "x/" + strings.Repeat("é", 200)
	data := tree{dir("x", 0), file(long+".jpg", 0), dir(long, 0), file(long+"/f", 0), file("x/nul\x00", 0), file("x/a", 0), file("x/A", 0)}
	checkAllAreSaved(t, data, filepath.Join(t.TempDir(), "saved"), 3)
}

// checkZeros saves a file that has mostly zeros.
func checkZeros(t *testing.T, to string) {
	content := make([]byte, 1<<20)
	copy(content[300_000:], "in the middle")
	if err := unpack(t, to, at("x", api.Link{Size: 1 << 20, Content: content})); err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(to); !bytes.Equal(got, content) {
		t.Error("a file with holes has the wrong content")
	}
}

func TestGetKeepsHolesSparse(t *testing.T) {
	to := filepath.Join(t.TempDir(), "saved")
	checkZeros(t, to)
	if st, _ := os.Stat(to); st.Sys().(*syscall.Stat_t).Blocks*512 > 64<<10 {
		t.Errorf("the file takes %d blocks", st.Sys().(*syscall.Stat_t).Blocks)
	}
}

func TestGetRestoresTimesAndPermissions(t *testing.T) {
	to := filepath.Join(t.TempDir(), "saved")
	data := tree{dir("x", 0o775), dir("x/d", 0o700), file("x/d/shared", 0o666), file("x/private", 0o600), symlink("x/l", "private")}
	for i := range data {
		data[i].ModTime = time.Unix(1e9+int64(i), 123)
	}

	if err := unpack(t, to, data...); err != nil {
		t.Fatal(err)
	}
	for _, e := range data {
		st, err := os.Lstat(to + e.path()[1:])
		if err != nil {
			t.Fatal(err)
		}
		if !st.ModTime().Equal(e.ModTime) || e.Mode != 0 && uint32(st.Mode().Perm()) != e.Mode {
			t.Errorf("%s: mode %o, time %v; want %o (0 means any), %v", e.path(), st.Mode().Perm(), st.ModTime(), e.Mode, e.ModTime)
		}
	}
}

func TestGetTrustsNoFileByItsSize(t *testing.T) {
	top := t.TempDir()
	to, victim := filepath.Join(top, "saved"), filepath.Join(top, "victim")
	data := tree{dir("x", 0o777), file("x/a", 0), file("x/cut", 0), file("x/link", 0o777)}
	part := entry{name: "cut", from: "x/cut"}.partName()
	for _, err := range []error{os.Mkdir(to, 0o700), os.WriteFile(victim, []byte("mine"), 0o600), os.Symlink(victim, to+"/link"),
		os.WriteFile(to+"/a", []byte("old"), 0o600), os.WriteFile(to+"/"+part, []byte("??"), 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}

	r, err := One(t.Context(), data, "x", to, Options{IntoExisting: true})
	if got := contentsOf(t, to); err != nil || len(r.Problems) != 2 || !slices.Equal(got, []string{"mine", "old", "x/cut"}) {
		t.Fatalf("saved %q: %+v, error %v", got, r, err)
	}

	r, err = One(t.Context(), data, "x", to, Options{IntoExisting: true, Overwrite: true})
	if got := contentsOf(t, top); err != nil || len(r.Problems) > 0 || !slices.Equal(got, []string{"mine", "x/a", "x/cut", "x/link"}) {
		t.Fatalf("saved %q: %+v, error %v", got, r, err)
	}
	if st, _ := os.Stat(to); st.Mode().Perm() != 0o700 {
		t.Errorf("the existing directory has the mode %v", st.Mode())
	}
}

func TestGetWritesThroughNoLinkWithTheNameOfAPart(t *testing.T) {
	top := t.TempDir()
	to := filepath.Join(top, "saved")
	partOf := func(name string) string { return to + "/" + entry{name: name, from: "x/" + name}.partName() }
	for _, err := range []error{os.Mkdir(to, 0o700), os.WriteFile(to+"/in", []byte("in"), 0o600), os.WriteFile(top+"/out", []byte("out"), 0o600),
		os.Symlink("in", partOf("a")), os.Link(top+"/out", partOf("b"))} {
		if err != nil {
			t.Fatal(err)
		}
	}

	r, err := One(t.Context(), tree{dir("x", 0), file("x/a", 0), file("x/b", 0)}, "x", to, Options{IntoExisting: true})
	if got := contentsOf(t, top); err != nil || !slices.Equal(got, []string{"in", "out", "x/a", "x/b"}) {
		t.Errorf("the files have %q: %+v, error %v", got, r, err)
	}
}

func TestFilesReturnToReadOnlyFolders(t *testing.T) {
	data := tree{dir("x/sub", 0o555), file("x/top", 0o444), file("x/sub/below", 0o444)}
	to := filepath.Join(t.TempDir(), "photos")
	folders := []string{filepath.Join(to, "sub"), to}
	if err := os.MkdirAll(folders[0], 0o755); err != nil {
		t.Fatal(err)
	}
	for _, folder := range folders {
		_ = os.Chmod(folder, 0o555)
		defer os.Chmod(folder, 0o755)
	}

	var files []File
	for _, name := range []string{"top", "sub/below"} {
		link, _ := data.Stat(t.Context(), "x/"+name)
		link.Name = name
		files = append(files, File{Root: "x", Link: link})
	}
	r, err := Files(t.Context(), data, files, to, Options{})
	if got := contentsOf(t, to); err != nil || len(r.Problems) > 0 || len(got) != 2 {
		t.Errorf("saved %q: %+v, error %v", got, r, err)
	}
	for _, folder := range folders {
		if st, _ := os.Stat(folder); st.Mode().Perm() != 0o555 {
			t.Errorf("%s has the mode %v", folder, st.Mode())
		}
	}
}
