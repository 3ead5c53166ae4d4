package httpserver_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// If UnnamedDir is wrong, the files are added, but their root is not pinned.
func TestUploadRecognisesADirectoryWithoutAName(t *testing.T) {
	part := func(name, kind string) string {
		return "--b\r\nContent-Disposition: form-data; name=file; filename=\"" + name + "\"\r\nContent-Type: application/" + kind + "\r\n\r\n\r\n"
	}
	file := func(name string) string { return part(name, "octet-stream") }
	dir := func(name string) string { return part(name, "x-directory") }
	for _, tc := range []struct {
		name, body        string
		roots             []string
		unnamedDir, fails bool
	}{
		{name: "nothing"},
		{name: "named entries", body: file("a") + dir("d") + file("d%2Fb") + file("c"), roots: []string{"a", "d", "c"}},
		{name: "unnamed file", body: file(""), roots: []string{""}},
		{name: "unnamed directory", body: dir("") + file("a") + file("b"), roots: []string{""}, unnamedDir: true},
		{name: "directory with the name of a dot", body: dir(".") + file(".%2Fa"), roots: []string{""}, unnamedDir: true},
		{name: "unnamed directory after a file", body: file("a") + dir("") + file("b"), roots: []string{"a"}, fails: true},
	} {
		form, err := httpserver.Form(strings.NewReader(tc.body+"--b--\r\n"), "multipart/form-data; boundary=b")
		if err != nil {
			t.Fatal(err)
		}

		var opts pinset.AddOptions
		var roots []string
		upload := httpserver.NewUpload(new(http.Request), form, &opts)
		entries := upload.Entries()
		for entries.Next() {
			if upload.IsUnnamed(len(roots)) != (entries.Name() == "") {
				t.Errorf("%s: IsUnnamed is wrong for %q", tc.name, entries.Name())
			}
			roots = append(roots, entries.Name())
			if err := files.Walk(entries.Node(), func(string, files.Node) error { return nil }); err != nil {
				t.Errorf("%s: walk: %v", tc.name, err)
			}
		}

		if !slices.Equal(roots, tc.roots) || opts.UnnamedDir != tc.unnamedDir || (entries.Err() != nil) != tc.fails {
			t.Errorf("%s: roots %q, UnnamedDir %v, error %v", tc.name, roots, opts.UnnamedDir, entries.Err())
		}
	}
}
