package save

import (
	"cmp"
	"context"
	"io"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// tree is a data source. Files contain their own path.
type tree []treeEntry

type treeEntry struct {
	api.Link
	in   string // path of the directory
	lost int    // offset of a block that is missing, 0 for none
	from int    // lowest offset that may be read
}

func (e treeEntry) path() string { return strings.TrimPrefix(e.in+"/"+e.Name, "/") }

func (t tree) find(path string) (treeEntry, error) {
	if i := slices.IndexFunc(t, func(e treeEntry) bool { return e.path() == path }); i >= 0 {
		return t[i], nil
	}
	return treeEntry{}, pinset.NotFound("no such file")
}

func (t tree) Stat(_ context.Context, path string) (api.Link, error) {
	e, err := t.find(path)
	return e.Link, err
}

func (t tree) ListEntry(_ context.Context, path, _ string) iter.Seq2[api.Link, error] {
	return func(yield func(api.Link, error) bool) {
		for _, e := range t {
			if e.in == path && !yield(e.Link, nil) {
				return
			}
		}
	}
}

func (t tree) ReadEntry(_ context.Context, path, _ string, offset int64) (io.ReadCloser, error) {
	e, err := t.find(path)
	if int(offset) < e.from {
		return nil, pinset.Invalid("%s is read again from offset %d", path, offset)
	}
	if e.lost > 0 {
		return io.NopCloser(io.MultiReader(strings.NewReader(path[offset:e.lost]), iotest.ErrReader(pinset.NotFound("lost")))), nil
	}
	return io.NopCloser(strings.NewReader(path[offset:])), err
}

func at(name string, l api.Link) treeEntry {
	in, base := path.Split(name)
	l.Name = base
	return treeEntry{Link: l, in: strings.TrimSuffix(in, "/")}
}

func dir(name string, mode uint32) treeEntry { return at(name, api.Link{Dir: true, Mode: mode}) }

func file(name string, mode uint32) treeEntry {
	k, _ := cid.Prefix{Version: 1, Codec: cid.Raw, MhType: 0x12, MhLength: -1}.Sum([]byte(name))
	return at(name, api.Link{CID: k.String(), Mode: mode, Size: uint64(len(name)), ModTime: time.Unix(1e9, 0)})
}

func symlink(name, target string) treeEntry { return at(name, api.Link{Target: []byte(target)}) }

// named returns a file in x with any name.
func named(name string) treeEntry { return treeEntry{Link: api.Link{Name: name}, in: "x"} }

// unpack saves the entry x, and returns the first problem.
func unpack(t *testing.T, to string, entries ...treeEntry) error {
	r, err := One(t.Context(), tree(entries), "x", to, Options{})
	if err == nil && len(r.Problems) > 0 {
		err = pinset.Invalid("%v", r.Problems)
	}
	return err
}

func namesIn(dir string) string {
	entries, _ := os.ReadDir(dir)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, ",")
}

func TestGetSavesWhatExistsAndContinues(t *testing.T) {
	disktest.NeedSymlinks(t)
	to := filepath.Join(t.TempDir(), "saved")
	data := tree{dir("x", 0), file("x/cut", 0o444), file("x/gone", 0), file("x/whole", 0), symlink("x/l", "whole")}
	data[1].lost = 3
	data[2].Missing = true
	r, err := One(t.Context(), data, "x", to, Options{})
	problems := r.Problems
	switch {
	case err != nil:
		t.Fatal(err)
	case len(problems) != 2:
		t.Fatalf("problems = %+v, want two", problems)
	case problems[0].Path != filepath.Join(to, "cut"):
		t.Fatalf("problems[0].Path = %q, want %q", problems[0].Path, filepath.Join(to, "cut"))
	case problems[1].Path != filepath.Join(to, "gone"):
		t.Fatalf("problems[1].Path = %q, want %q", problems[1].Path, filepath.Join(to, "gone"))
	}

	if names := namesIn(to); !strings.HasSuffix(names, ".part,l,whole") || strings.Contains(names, "cut,") {
		t.Errorf("saved %s", names)
	}
	if _, err := One(t.Context(), tree{dir("y", 0)}, "y", to, Options{}); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("other data into the same directory: %v", err)
	}

	data[1].lost = 0
	data[1].from = 3
	data[2].Missing = false
	data[3].from = 100
	if err := unpack(t, to, data...); err != nil || namesIn(to) != "cut,gone,l,whole" {
		t.Fatalf("saved %s, error %v", namesIn(to), err)
	}
	if got, _ := os.ReadFile(filepath.Join(to, "cut")); string(got) != "x/cut" {
		t.Errorf("the continued file contains %q", got)
	}
	if err := unpack(t, to, data...); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("into a complete directory: %v", err)
	}
}

func TestGetAllGivesEachItemItsOwnName(t *testing.T) {
	to := t.TempDir()
	if err := os.WriteFile(filepath.Join(to, "mine"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	var data tree
	var pins []pinset.Pin
	for i, name := range []string{"a.txt", "A.txt", "../up", "mine", "lost"} {
		k, _ := cid.Prefix{Version: 1, Codec: cid.Raw, MhType: 0x12, MhLength: -1}.Sum([]byte{byte(i)})
		data = append(data, file(k.String(), 0))
		pins = append(pins, pinset.Pin{CID: k, Name: name}, pinset.Pin{CID: k, Owner: "alice"})
	}

	all := func(yield func(pinset.Pin, error) bool) {
		for _, p := range pins {
			yield(p, nil)
		}
	}
	if r, err := All(t.Context(), data[:4], all, to, Options{}); err != nil || len(r.Problems) != 1 {
		t.Fatalf("problems %v, error %v", r.Problems, err)
	}

	slices.Reverse(pins)
	r, err := All(t.Context(), data, all, to, Options{})
	problems := r.Problems
	tag := func(i int) string { return data[i].Name[len(data[i].Name)-8:] }
	if want := ".pinfold-get,A (" + tag(1) + ").txt,_up,a.txt,lost,mine,mine (" + tag(3) + ")"; err != nil || len(problems) > 0 || namesIn(to) != want {
		t.Errorf("saved %s, want %s; problems %v, error %v", namesIn(to), want, problems, err)
	}
}

func TestUnpackKeepsFilesButNotTheSetUserIDBit(t *testing.T) {
	disktest.NeedSymlinks(t)
	to := filepath.Join(t.TempDir(), "saved")
	t.Cleanup(func() { _ = os.Chmod(to, 0o700) }) // only root can empty a read-only folder
	if err := unpack(t, to, dir("x", 0o555), file("x/tool", 0o4755), dir("x/below", 0o755), file("x/below/f", 0o600), symlink("x/l", "tool")); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{"tool": "x/tool", "below/f": "x/below/f", "l": "x/tool"} {
		if got, err := os.ReadFile(filepath.Join(to, name)); string(got) != want {
			t.Errorf("%s contains %q, want %q: %v", name, got, want, err)
		}
	}

	tool, err := os.Stat(filepath.Join(to, "tool"))
	if err != nil {
		t.Fatal(err)
	}
	if disktest.HasPermissions && tool.Mode() != 0o755 {
		t.Errorf("mode %v", tool.Mode())
	}
	if !tool.ModTime().Equal(time.Unix(1e9, 0)) {
		t.Errorf("modified at %v", tool.ModTime())
	}

	single := filepath.Join(t.TempDir(), "single")
	if err := unpack(t, single, file("x", 0o644)); err != nil {
		t.Error(err)
	}
}

// TestHostileArchivesCannotLeaveTheTarget checks that an archive cannot write or change
// anything outside the directory that `pinfold get` creates.
func TestHostileArchivesCannotLeaveTheTarget(t *testing.T) {
	for name, entries := range map[string]tree{
		"a directory that a link replaces": {dir("x", 0o755), dir("x/a", 0o777), symlink("x/a", "../victim")},
		"a file behind a link":             {dir("x", 0o755), symlink("x/a", ".."), dir("x/a", 0), file("x/a/new", 0o777)},
		"a directory behind a link":        {dir("x", 0o755), symlink("x/a", ".."), dir("x/a", 0), dir("x/a/new", 0o777)},
		"a file through a link":            {dir("x", 0o755), symlink("x/a", "../victim"), file("x/a", 0o777)},
		"a path upwards":                   {dir("x", 0o755), named("../new")},
		"an absolute path":                 {dir("x", 0o755), named("/new")},
		"a file that exists twice":         {dir("x", 0o755), file("x/a", 0o644), file("x/a", 0o644)},
		"the parent":                       {dir("x", 0o755), dir("x/..", 0o777), file("x/../new", 0o644)},
		"a path through a link":            {dir("x", 0o755), symlink("x/a", ".."), named("a/new")},
		"nothing":                          {},
	} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			victim := filepath.Join(parent, "victim")
			if err := os.WriteFile(victim, []byte("mine"), 0o600); err != nil {
				t.Fatal(err)
			}
			before, err := os.Stat(victim)
			if err != nil {
				t.Fatal(err)
			}

			if err := unpack(t, filepath.Join(parent, "saved"), entries...); err == nil {
				t.Error("no error")
			}
			if st, err := os.Stat(victim); err != nil || st.Mode() != before.Mode() || st.Size() != 4 {
				t.Errorf("a file outside the target was changed: %v, %v", st, err)
			}
			if _, err := os.Lstat(filepath.Join(parent, "new")); err == nil {
				t.Error("a file was created outside the target")
			}
		})
	}
}

func TestNewestVersionGetsItsNameFirst(t *testing.T) {
	var pins []pinset.Pin
	for i, number := range []uint64{1, 3, 2} {
		pins = append(pins, pinset.Pin{CID: ipfsclienttest.CID(uint64(i)), Name: "Docs", Item: 7, Number: number})
	}

	got, err := newestFirst(func(yield func(pinset.Pin, error) bool) {
		for _, p := range pins {
			yield(p, nil)
		}
	})
	if err != nil || got[0].Number != 3 {
		t.Errorf("newestFirst = %+v, %v; want version 3 first", got, err)
	}
}

// carData is a data source with one CAR file, which ends with an error if that is set.
type carData struct {
	tree
	content string
	err     error
}

func (c carData) CAR(context.Context, string) (io.ReadCloser, error) {
	return io.NopCloser(io.MultiReader(strings.NewReader(c.content), iotest.ErrReader(cmp.Or(c.err, io.EOF)))), nil
}

func TestIncompleteCARIsKeptUnderAnotherName(t *testing.T) {
	to := t.TempDir()
	lost := pinset.NotFound("lost")
	incomplete := "x.incomplete-" + pathTag("x") + ".car"
	for _, run := range []struct {
		data          carData
		name, content string
	}{
		{carData{content: "ac", err: lost}, incomplete, "ac"},
		{carData{content: "a", err: lost}, incomplete, "ac"},
		{carData{content: "abc"}, "x.car", "abc"},
	} {
		r, err := One(t.Context(), run.data, "x", filepath.Join(to, "x.car"), Options{AsCAR: true, IsNamed: true})
		if err != nil || len(r.Problems) > 0 != (run.data.err != nil) {
			t.Fatalf("%q: problems %v, error %v", run.data.content, r.Problems, err)
		}
		if got, _ := os.ReadFile(filepath.Join(to, run.name)); namesIn(to) != run.name || string(got) != run.content {
			t.Errorf("%q: saved %s with %q", run.data.content, namesIn(to), got)
		}
	}
}
