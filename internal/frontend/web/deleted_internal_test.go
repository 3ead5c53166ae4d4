package web

import (
	"archive/zip"
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
)

// emptyFiles has an empty file at each path.
type emptyFiles struct{ zipfile.Source }

func (emptyFiles) ReadFrom(context.Context, string, int64) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("")), nil
}

func TestDeletedFilesAndFoldersKeepDistinctNames(t *testing.T) {
	var found items.DeletedFiles
	for _, name := range []string{"d/x", "d./x", "d/y", "e", "e./y", "f./y", "f"} {
		found.Files = append(found.Files, items.DeletedFile{File: api.Link{Name: name}})
	}

	var out bytes.Buffer
	if err := writeDeleted(zipfile.NewWriter(t.Context(), &out, emptyFiles{}), "z", found); err != nil {
		t.Fatal(err)
	}
	archive, err := zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len()))
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, f := range archive.File {
		got = append(got, f.Name)
	}
	want := []string{"z/d/x", "z/d (2)/x", "z/d/y", "z/e", "z/e (2)/y", "z/f/y", "z/f (2)", "CHANGED NAMES AND LINKS.txt"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
