package folder

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ipfs/boxo/files"
)

func TestJunctionsAreLinksAndCloudFilesAreOrdinary(t *testing.T) {
	for name, c := range map[string]struct {
		has        attributes
		mode, want fs.FileMode
	}{
		"junction":     {attrDirectory, fs.ModeIrregular, fs.ModeSymlink},
		"cloud folder": {attrDirectory, fs.ModeIrregular | fs.ModeDir, fs.ModeDir},
		"cloud file":   {0, fs.ModeIrregular | 0o666, 0o666},
		"socket":       {0, fs.ModeSocket, fs.ModeSocket},
	} {
		if got := c.has.correct(c.mode); got != c.want {
			t.Errorf("%s has the mode %v, want %v", name, got, c.want)
		}
	}
}

func TestAttributesHideEntriesAndPreventDownloads(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "drive")
	for _, file := range strings.Fields("$RECYCLE.BIN/x cloud/here cloud/later cloud/online rules/" + IgnoreFile + " rules/private") {
		write(t, dir, file, "new")
	}
	has := map[string]attributes{"drive": attrHidden, "$RECYCLE.BIN": attrHidden, "cloud": attrRecall, "online": attrRecall, IgnoreFile: attrOffline}
	attributesOf = func(info fs.FileInfo) attributes { return has[info.Name()] }
	t.Cleanup(func() { attributesOf = systemAttributes })

	tree := scan(t, dir, Options{})
	has["later"] = attrRecall
	last := func(string) (files.Node, error) { return files.NewBytesFile([]byte("old")), nil }
	if got, err := readAll(t, tree, Import{Last: last}); got != "cloud/here=new cloud/later=old cloud/online=old rules=old" {
		t.Errorf("read %s, %v", got, err)
	}
	if got := reportOf(tree); got != "unreadable: cloud/later cloud/online rules; hidden: $RECYCLE.BIN" {
		t.Errorf("the report is %s", got)
	}
}

// caselessDisk has only names in lower case, and finds them in any case.
type caselessDisk struct{ fs.FS }

func (d caselessDisk) Open(name string) (fs.File, error) { return d.FS.Open(strings.ToLower(name)) }

func TestPatternsIgnoreCaseIfTheDiskDoes(t *testing.T) {
	rs, err := parseFlags([]string{"Private"})
	must(t, err)
	for name, c := range map[string]struct {
		disk fs.FS
		want bool
	}{
		"ignores case":   {caselessDisk{fstest.MapFS{"1": {}, "private": {}}}, true},
		"minds case":     {fstest.MapFS{"private": {}}, false},
		"has both names": {fstest.MapFS{"PRIVATE": {}, "private": {}}, false},
	} {
		entries, err := fs.ReadDir(c.disk, ".")
		must(t, err)
		e := &entry{path: "private", ignoresCase: ignoresCase(c.disk, entries, !c.want)}
		if got := rs.ignores(e, false, false); got != c.want {
			t.Errorf("on a disk that %s, ignored = %t", name, got)
		}
	}
}

func TestRootsHaveNames(t *testing.T) {
	for volume, want := range map[string]string{"e:": "Drive E", `\\?\E:`: "Drive E", `\\nas\photos`: "photos", "": "root"} {
		if got := rootName(volume); got != want {
			t.Errorf("%s has the name %q, want %q", volume, got, want)
		}
	}
}
