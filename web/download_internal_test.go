package web

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"slices"
	"testing"
	"time"
)

func TestZIPHasSafeNamesAndTimes(t *testing.T) {
	var in, out bytes.Buffer
	w, changed := tar.NewWriter(&in), time.Unix(1e9, 0)
	for _, name := range []string{"cid/", `cid/..\..\x`, "cid/.._.._x", "cid/.. /", "cid/.. /C:y", "cid/.hidden"} {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, ModTime: changed}); err != nil {
			t.Fatal(err)
		}
	}
	d := &downloadItem{files: tar.NewReader(&in)}
	d.header, _ = d.files.Next()
	archive := zip.NewWriter(&out)
	if err := d.addTo(archive, "top"); err != nil || archive.Close() != nil {
		t.Fatal(err)
	}
	r, err := zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len()))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range r.File {
		if names = append(names, f.Name); !f.Modified.Equal(changed) {
			t.Errorf("%s has the time %s", f.Name, f.Modified)
		}
	}
	if want := []string{"top/", "top/.._.._x", "top/.._. (2)._x", "top/_/", "top/_/C_y", "top/.hidden"}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
}
