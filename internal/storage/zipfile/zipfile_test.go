package zipfile

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// folders is a data source. Reading fails at the end of each path that ends in "cut".
type folders map[string][]api.Link

func (f folders) List(_ context.Context, path string) iter.Seq2[api.Link, error] {
	return func(yield func(api.Link, error) bool) {
		for _, l := range f[path] {
			if !yield(l, nil) {
				return
			}
		}
		if strings.HasSuffix(path, "cut") {
			yield(api.Link{}, pinset.NotFound("lost"))
		}
	}
}

func (f folders) ReadFrom(_ context.Context, path string, _ int64) (io.ReadCloser, error) {
	end := io.EOF
	if strings.HasSuffix(path, "cut") {
		end = pinset.NotFound("lost")
	}
	return io.NopCloser(io.MultiReader(strings.NewReader(path), iotest.ErrReader(end))), nil
}

// zipOf returns the archive of the folder "cid", and the names in it.
func zipOf(t *testing.T, data folders, top Item) (r *zip.Reader, names []string) {
	var out bytes.Buffer
	z := NewWriter(t.Context(), &out, data)
	top.At = "cid"
	top.Dir = true
	if err := z.Add("top", top); err != nil || z.Close() != nil {
		t.Fatal(err)
	}

	r, err := zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len()))
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range r.File {
		names = append(names, f.Name)
	}
	return r, names
}

func TestZIPHasSafeNamesAndTimes(t *testing.T) {
	changed := time.Unix(1e9, 0)
	link := func(name string, dir bool) api.Link { return api.Link{Name: name, Dir: dir, ModTime: changed} }
	r, names := zipOf(t, folders{
		"cid":     {link(`..\..\x`, false), link(".._.._x", false), link(".. ", true), link(".hidden", false)},
		"cid/.. ": {link("C:y", false)},
	}, Item{Link: link("", true)})
	for _, f := range r.File[:len(r.File)-1] {
		if !f.Modified.Equal(changed) {
			t.Errorf("%s has the time %s", f.Name, f.Modified)
		}
	}

	if want := []string{"top/", "top/.._.._x", "top/.._. (2)._x", "top/_/", "top/_/C_y", "top/.hidden", changedList}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
}

func TestZIPHasAllCompleteFilesAndListsTheOthers(t *testing.T) {
	r, names := zipOf(t, folders{
		"cid": {{Name: "large cut", Size: maxBuffered + 1}, {Name: "small cut"}, {Name: "gone", Missing: true},
			{Name: "folder cut", Dir: true}, {Name: "large", Size: maxBuffered + 1}},
		"cid/folder cut": {{Name: "small"}},
	}, Item{Partial: true})
	if want := []string{"top/", "top/folder cut/", "top/folder cut/small", "top/large", missingList}; !slices.Equal(names, want) {
		t.Fatalf("%q, want %q", names, want)
	}
	f, _ := r.Open(missingList)
	if list, _ := io.ReadAll(f); !strings.Contains(string(list), "top/large cut\r\ntop/small cut\r\ntop/gone\r\ntop/folder cut/: some") {
		t.Errorf("the list says %q", list)
	}
}

func TestZIPKeepsValidNamesAndListsWhatItChanges(t *testing.T) {
	const valid = "9.41\u202fAM\u3000a\u200cb"
	r, names := zipOf(t, folders{"cid": {{Name: valid, Mode: 0o600}, {Name: "a"}, {Name: "A"}, {Name: "l", Target: []byte("a")}}}, Item{})
	if want := []string{"top/", "top/" + valid, "top/a", "top/A (2)", changedList}; !slices.Equal(names, want) || r.File[1].Mode() != 0o600 {
		t.Fatalf("%q, want %q; mode %v", names, want, r.File[1].Mode())
	}
	f, _ := r.Open(changedList)
	if list, _ := io.ReadAll(f); !strings.Contains(string(list), "top/A (2) had the name \"A\"\r\ntop/l is left out") {
		t.Errorf("the list says %q", list)
	}
}

func TestFolderThatRepeatsItselfEndsAtTheLimit(t *testing.T) {
	z := NewWriter(t.Context(), io.Discard, folders{"cid": {{Name: "a", CID: "cid", Dir: true}, {Name: "b", CID: "cid", Dir: true}}})
	z.ByCID = true
	z.MaxMemory = 100 * entryBytes
	if err := z.Add("top", Item{Link: api.Link{Dir: true}, At: "cid"}); !errors.Is(err, ErrTooMany) {
		t.Errorf("got %v, want %v", err, ErrTooMany)
	}
}

type foldersAndCARs struct{ folders }

func (foldersAndCARs) CAR(_ context.Context, path string) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("blocks of " + path)), nil
}

func TestZIPHasOtherDataAsCARFile(t *testing.T) {
	const dagCBOR = "bafyreigbtj4x7ip5legnfznufuopl4sg4knzc2cof6duas4b3q2fy6swua"
	var out bytes.Buffer
	z := NewWriter(t.Context(), &out, foldersAndCARs{folders{"cid": {{Name: "meta", CID: dagCBOR}}}})
	if err := z.Add("top", Item{Link: api.Link{Dir: true}, At: "cid"}); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"top/meta.car", "blocks of cid/meta"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the archive lacks %q", want)
		}
	}
}

func TestWindowsCanUnpackZIP(t *testing.T) {
	r, names := zipOf(t, folders{"cid": {{Name: "aux.c", ModTime: time.Unix(1, 0)}, {Name: "CON"}, {Name: "report"}, {Name: "report."}}}, Item{})
	if want := []string{"top/", "top/_aux.c", "top/_CON", "top/report", "top/report (2)", changedList}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
	if year := r.File[1].Modified.Year(); year != 1980 {
		t.Errorf("a file of 1970 has the year %d, want 1980", year)
	}
}
