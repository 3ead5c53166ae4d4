package dagwalk_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// treeOf imports a folder with files of the given contents.
func treeOf(t *testing.T, opts pinset.AddOptions, contents map[string]string) dagwalk.Tree {
	entries := map[string]files.Node{}
	for name, content := range contents {
		entries[name] = files.NewBytesFile([]byte(content))
	}

	im, err := unixfs.NewImporter(opts, func(pinset.Added) error { return nil })
	if err != nil {
		t.Fatal(err)
	}

	dag := mdtest.Mock()
	root, err := im.Import(t.Context(), dag, "", files.NewMapDirectory(entries))
	if err != nil {
		t.Fatal(err)
	}
	return dagwalk.Tree{DAG: dag, Root: root.CID}
}

var (
	large = strings.Repeat("large", 120_000)
	dated = pinset.AddOptions{Layout: pinset.Layout{Mode: 0o600, Mtime: time.Unix(1e9, 5)}}
)

func TestDiffIgnoresTimesAndFindsMovedFiles(t *testing.T) {
	before := treeOf(t, pinset.AddOptions{}, map[string]string{"touched": "1", "large": large, "moved": "2", "changed": "3", "removed": "4"})
	after := treeOf(t, dated, map[string]string{"touched": "1", "large": large, "here": "2", "changed": "5", "added": "6"})
	got, err := dagwalk.Diff(t.Context(), before, after)
	if want := (pinset.FileChanges{Added: 1, Changed: 1, Removed: 1, Moved: 1}); got != want || err != nil {
		t.Errorf("%s, want %s; error %v", got, want, err)
	}
}

func TestFilesAreKnownByTheirCIDAndSmallOnesAreListed(t *testing.T) {
	contents := map[string]string{"empty": "", "small": "1", "large": large}
	for _, opts := range []pinset.AddOptions{{}, {CIDVersion: 1}, dated} {
		tree := treeOf(t, opts, contents)
		for l, err := range unixfs.ListWithContent(t.Context(), tree.DAG.(ipld.DAGService), tree.Root.String()) {
			data := []byte(contents[l.Name])
			switch {
			case err != nil:
				t.Errorf("%+v, %s: list: %v", opts, l.Name, err)
			case (l.Content != nil) != (l.Name != "large"):
				t.Errorf("%+v, %s: has content = %t, want %t", opts, l.Name, l.Content != nil, l.Name != "large")
			case l.Content != nil && !bytes.Equal(l.Content, data):
				t.Errorf("%+v, %s: content = %.20q, want %.20q", opts, l.Name, l.Content, data)
			}

			if !unixfs.Matches(t.Context(), bytes.NewReader(data), l) {
				t.Errorf("%+v: %s does not match", opts, l.Name)
			}
			if len(data) > 0 && unixfs.Matches(t.Context(), bytes.NewReader(make([]byte, len(data))), l) {
				t.Errorf("%+v: zeros match %s", opts, l.Name)
			}
		}
	}
}
