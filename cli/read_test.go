package cli

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// pack returns a tar archive with the given entries. Files contain their own name.
func pack(t *testing.T, entries ...tar.Header) io.Reader {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range entries {
		if h.Typeflag == tar.TypeReg {
			h.Size = int64(len(h.Name))
		}
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if h.Typeflag == tar.TypeReg {
			if _, err := io.WriteString(w, h.Name); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &b
}

func dir(name string, mode int64) tar.Header {
	return tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: mode}
}

func file(name string, mode int64) tar.Header {
	return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, ModTime: time.Unix(1e9, 0)}
}

func symlink(name, target string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
}

func TestUnpackKeepsFilesButNotTheSetUserIDBit(t *testing.T) {
	to := filepath.Join(t.TempDir(), "saved")
	if err := unpack(pack(t, dir("x", 0o555), file("x/tool", 0o4755), dir("x/below", 0o755), file("x/below/f", 0o600), symlink("x/l", "tool")), to); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"tool": "x/tool", "below/f": "x/below/f", "l": "x/tool"} {
		if got, err := os.ReadFile(filepath.Join(to, name)); string(got) != want {
			t.Errorf("%s contains %q, want %q: %v", name, got, want, err)
		}
	}
	tool, err := os.Stat(filepath.Join(to, "tool"))
	if err != nil || tool.Mode() != 0o755 || !tool.ModTime().Equal(time.Unix(1e9, 0)) {
		t.Errorf("%v %v, error %v", tool.Mode(), tool.ModTime(), err)
	}
	single := filepath.Join(t.TempDir(), "single")
	if err := unpack(pack(t, file("f", 0o644)), single); err != nil {
		t.Error(err)
	}
}

// TestHostileArchivesCannotLeaveTheTarget checks that an archive cannot write or change
// anything outside the directory that `pinfold get` creates.
func TestHostileArchivesCannotLeaveTheTarget(t *testing.T) {
	for name, entries := range map[string][]tar.Header{
		"a directory that a link replaces": {dir("x", 0o755), dir("x/a", 0o777), symlink("x/a", "../victim")},
		"a file behind a link":             {dir("x", 0o755), symlink("x/a", ".."), file("x/a/new", 0o777)},
		"a directory behind a link":        {dir("x", 0o755), symlink("x/a", ".."), dir("x/a/new", 0o777)},
		"a file through a link":            {dir("x", 0o755), symlink("x/a", "../victim"), file("x/a", 0o777)},
		"a path upwards":                   {dir("x", 0o755), file("x/../new", 0o777)},
		"an absolute path":                 {dir("x", 0o755), file("x//new", 0o777)},
		"a file that exists twice":         {dir("x", 0o755), file("x/a", 0o644), file("x/a", 0o644)},
		"a file after a single file":       {file("x", 0o644), file("x/new", 0o644)},
		"a file after a single link":       {symlink("x", "."), file("x/new", 0o644)},
		"a device":                         {dir("x", 0o755), {Typeflag: tar.TypeChar, Name: "x/null", Devmajor: 1, Devminor: 3}},
		"nothing":                          {},
	} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			victim := filepath.Join(parent, "victim")
			if err := os.WriteFile(victim, []byte("mine"), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := unpack(pack(t, entries...), filepath.Join(parent, "saved")); err == nil {
				t.Error("no error")
			}
			if st, err := os.Stat(victim); err != nil || st.Mode() != 0o600 || st.Size() != 4 {
				t.Errorf("a file outside the target was changed: %v, %v", st, err)
			}
			if _, err := os.Lstat(filepath.Join(parent, "new")); err == nil {
				t.Error("a file was created outside the target")
			}
		})
	}
}
