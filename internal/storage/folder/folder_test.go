package folder

import (
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/text/textfile"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, dir, file, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Join(dir, path.Dir(file)), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
}

func scan(t *testing.T, dir string, opts Options) *Tree {
	t.Helper()
	tree, err := Scan(t.Context(), dir, opts)
	must(t, err)
	return tree
}

// readAll returns the files that an importer gets, as path=content.
func readAll(t *testing.T, tree *Tree, im Import) (string, error) {
	root, err := tree.Open(t.Context(), im)
	must(t, err)
	var found []string
	err = files.Walk(root, func(at string, node files.Node) error {
		f, isFile := node.(files.File)
		if !isFile {
			return nil
		}
		defer f.Close()
		data, err := io.ReadAll(f)
		found = append(found, filepath.ToSlash(at)+"="+string(data))
		return err
	})
	return strings.Join(found, " "), err
}

func reportOf(tree *Tree) string {
	var lines []string
	for _, o := range Report(func(*Tree) string { return "" }, tree) {
		lines = append(lines, string(o.Reason)+": "+strings.Join(o.Paths, " "))
	}
	return strings.Join(lines, "; ")
}

func TestPatternsWorkAsInGit(t *testing.T) {
	for _, c := range []struct{ patterns, ignored, kept string }{
		{"*.tmp", "a.tmp x/y/.tmp b.tmp/", "a.tmpx tmp"},
		{"caf\u00e9\nu\u0308ber", "cafe\u0301 \u00fcber", "cafe Caf\u00e9"},
		{"/top", "top top/", "x/top"},
		{"cache/", "cache/ x/cache/", "cache"},
		{"a/*.c", "a/b.c", "a/x/b.c x/a/b.c"},
		{"a/**/z", "a/z a/b/c/z", "az a/bz"},
		{"a/**", "a/b a/b/c", "a/"},
		{"*.log\n!keep.log", "a.log", "keep.log x/keep.log"},
		{"# note\n\\#x\n\\!y  ", "#x !y", "# note"},
		{"[a-c]?\n[!0-9].x\n[[:digit:]]", "aé z.x 7", "dd 1.x a"},
		{"a+(b)\n[", "a+(b)", "aab ["},
	} {
		var rs rules
		for line := range strings.SplitSeq(c.patterns, "\n") {
			rs, _ = rs.add("", line)
		}
		for paths, want := range map[string]bool{c.ignored: true, c.kept: false} {
			for p := range strings.FieldsSeq(paths) {
				if name, isDir := strings.CutSuffix(p, "/"); rs.ignores(&entry{path: name}, isDir, false) != want {
					t.Errorf("%q ignores %s: want %v", c.patterns, p, want)
				}
			}
		}
	}
}

func TestEverythingLeftOutIsNamed(t *testing.T) {
	dir := t.TempDir()
	for _, file := range strings.Fields("a .env b.tmp sub/c.log sub/keep.tmp d.log peer/key kubo/config kubo/datastore_spec disk/pinfold-blocks/x") {
		write(t, dir, file, "")
	}

	write(t, dir, IgnoreFile, "\xff\xfe*\x00.\x00t\x00m\x00p\x00\r\x00\n\x00") // *.tmp, as PowerShell writes it
	write(t, dir, "sub/"+IgnoreFile, "!keep.tmp\n/c.log")
	if err := os.Symlink("peer/key", filepath.Join(dir, "link")); err != nil {
		t.Skip(err)
	}

	tree := scan(t, dir, Options{Dereference: true, Ignore: []string{"/a"}, DataDir: filepath.Join(dir, "peer")})
	if got, err := readAll(t, tree, Import{}); got != "d.log= sub/keep.tmp=" || err != nil {
		t.Errorf("read %s, %v", got, err)
	}

	const want = "hidden: .env; own: disk/pinfold-blocks kubo link peer; ignored: .pinfoldignore a b.tmp sub/.pinfoldignore sub/c.log"
	if got := reportOf(tree); got != want {
		t.Errorf("the report is %s", got)
	}
	if scan(t, filepath.Join(dir, "kubo/config"), Options{}).Err() == nil {
		t.Error("the keys of Kubo can be added by their name")
	}
}

// badSector is a file of which only the first byte can be read.
type badSector struct{ diskFile }

func (badSector) Read([]byte) (int, error) { return 0, syscall.EIO }

func (f badSector) ReadAt(p []byte, at int64) (int, error) {
	if len(p) > 1 {
		return 0, syscall.EIO
	}
	return f.diskFile.ReadAt(p, at)
}

func TestBadFilesKeepTheirLastContent(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{"bad1", "bad2", "denied", "good"} {
		write(t, dir, file, "new")
	}

	tree := scan(t, dir, Options{})
	tree.openFile = func(at string) (diskFile, error) {
		if filepath.Base(at) == "denied" {
			return nil, os.ErrPermission
		}
		f, err := openOnDisk(at)
		if strings.HasPrefix(filepath.Base(at), "bad") {
			f = badSector{f}
		}
		return f, err
	}

	im := Import{Last: func(at string) (files.Node, error) {
		if at == "bad2" {
			return nil, nil
		}
		return files.NewBytesFile([]byte("old")), nil
	}}
	if _, err := readAll(t, tree, im); !errors.Is(err, syscall.EIO) || !tree.Retry() {
		t.Fatalf("the first import: %v", err)
	}

	got, err := readAll(t, tree, im)
	if got != "bad1=old denied=old good=new" || err != nil || tree.Retry() {
		t.Errorf("the second import: %s, %v", got, err)
	}
	if got := reportOf(tree); got != "unreadable: bad1 bad2 denied" {
		t.Errorf("the report is %s", got)
	}
}

func TestFileThatChangesWhileItIsReadIsNamed(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "db", "old")
	tree := scan(t, dir, Options{})
	for _, f := range tree.Files(t.Context(), map[string]bool{"db": true}) {
		write(t, dir, "db", "longer")
		_, err := io.ReadAll(f.(io.Reader))
		must(t, errors.Join(err, f.Close()))
	}
	if got := reportOf(tree); got != "changed: db" || tree.Listing().IsUnchangedIn(tree.Listing()) {
		t.Errorf("the report is %q, and the listing %x", got, tree.Listing())
	}
}

func TestLinkThatReplacesAFileIsNotFollowed(t *testing.T) {
	for _, replaced := range []string{"", "sub/file", "sub"} {
		dir := t.TempDir()
		outside := t.TempDir()
		want := ""
		write(t, dir, "sub/file", "public")
		write(t, outside, "sub/file", "secret")
		tree := scan(t, dir, Options{})
		if replaced == "" { // as an editor saves a file
			write(t, dir, "new", "edited")
			must(t, os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, "sub/file")))
			want = "sub/file=edited"
		} else {
			must(t, os.RemoveAll(filepath.Join(dir, replaced)))
			if err := os.Symlink(filepath.Join(outside, replaced), filepath.Join(dir, replaced)); err != nil {
				t.Skip(err)
			}
		}
		if got, err := readAll(t, tree, Import{}); got != want || err != nil {
			t.Errorf("link at %q: read %q, %v", replaced, got, err)
		}
	}
}

func TestSizeCountsEqualBlocksOnce(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no holes by default")
	}
	const mb = 1 << 20
	data := strings.Repeat("data", mb/2)
	for name, c := range map[string]struct {
		files []string
		size  int64 // to which each file is extended
		want  uint64
	}{
		"a hole":                 {[]string{""}, 1500 * mb, 0},
		"data and a hole":        {[]string{data}, 1500 * mb, 2 * mb},
		"written zeros":          {[]string{strings.Repeat(data, 8) + string(make([]byte, 16*mb))}, 32 * mb, 16 * mb},
		"equal files":            {[]string{data, data}, 2 * mb, 2 * mb},
		"different sparse files": {[]string{data, strings.ToUpper(data)}, 100 * mb, 4 * mb},
	} {
		dir := t.TempDir()
		for i, text := range c.files {
			file := string(rune('a' + i))
			write(t, dir, file, text)
			must(t, os.Truncate(filepath.Join(dir, file), c.size))
		}
		if got := scan(t, dir, Options{}).Size(); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}

func TestOnlyLinksToDataThatIsNotStoredAreReported(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "sub/file", "")
	write(t, dir, ".hidden", "")
	for name, target := range map[string]string{
		"file": "sub/file", "folder": "sub", "sub/chain": "../folder/file", "absolute": filepath.Join(dir, "sub"),
		"dangling": "none", "hidden": ".hidden", "loop": "loop", "outside": "..",
	} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Skip(err)
		}
	}

	report := Report(func(*Tree) string { return "" }, scan(t, dir, Options{}))
	if got := strings.Join(report[len(report)-1].Paths, " "); got != "dangling hidden loop outside" {
		t.Errorf("the report names the links %s", got)
	}
}

func TestSecretsStayOutUnlessAllHiddenFilesAreWanted(t *testing.T) {
	dir := t.TempDir()
	for _, file := range strings.Fields(".ENV.local .git/HEAD a sub/.ssh/id") {
		write(t, dir, file, "")
	}
	for hidden, want := range map[HiddenFiles]string{
		NoHidden:  "a=, hidden: .ENV.local .git sub/.ssh",
		NoSecrets: ".git/HEAD= a=, secret: .ENV.local sub/.ssh",
		AllHidden: ".ENV.local= .git/HEAD= a= sub/.ssh/id=, ",
	} {
		tree := scan(t, dir, Options{Hidden: hidden})
		read, err := readAll(t, tree, Import{})
		if got := read + ", " + reportOf(tree); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", hidden, got, err, want)
		}
	}
}

func TestLinkToASecretIsOne(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, ".ssh/id", "")
	write(t, dir, "a", "")
	if os.Symlink(".ssh", filepath.Join(dir, "keys")) != nil || os.Symlink(filepath.Join(dir, ".ssh", "id"), filepath.Join(dir, "key")) != nil {
		t.Skip("this system forbids symbolic links")
	}

	tree := scan(t, dir, Options{Hidden: NoSecrets, Dereference: true})
	read, err := readAll(t, tree, Import{})
	if got, want := read+", "+reportOf(tree), "a=, secret: .ssh key keys"; got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestFileThatChangesIsReadAgain(t *testing.T) {
	for writes, want := range map[int]string{1: "", maxRereads: "", 100: "db"} {
		dir := t.TempDir()
		content := "x"
		write(t, dir, "db", content)
		tree := scan(t, dir, Options{})
		im := Import{MayRetry: true, Wrap: func(_ string, f files.File) files.Node {
			if len(content) <= writes {
				content += "x"
				write(t, dir, "db", content)
			}
			return f
		}}

		got, err := readAll(t, tree, im)
		for err != nil && tree.Retry() {
			got, err = readAll(t, tree, im)
		}
		if changed := strings.Join(tree.Changed(), " "); got != "db="+content || err != nil || changed != want {
			t.Errorf("%d writes: read %q, %v; changed are %q, want %q", writes, got, err, changed, want)
		}
		if len(content) > maxRereads+2 {
			t.Errorf("%d writes: the file was read %d times", writes, len(content)-1)
		}
	}
}

func TestIgnoreFileInOtherForms(t *testing.T) {
	for _, tc := range []struct{ name, file, ignored string }{
		{"lines end in CR", "# caf\xe9\ra\rb\r", "a b"},
		{"a line with LF after lines with CR", "# private\r\r\ra\rb\n", "a b"},
		{"lines with CR after a line with LF", "# private\na\rb\r", "a b"},
		{"CR in brackets", "Icon[\r]\na\n", "a Icon\r"},
		{"CR before CR LF", "Icon\r\r\na\r\n", "a Icon\r"},
		{"joined files", "\ufeffa\n\ufeffb\n", "a b"},
		{"joined files in UTF-16, without a line break", "\xff\xfea\x00\xff\xfeb\x00", "a b"},
	} {
		dir := t.TempDir()
		write(t, dir, IgnoreFile, tc.file)
		rs, err := readRules(dir, "")

		var ignored []string
		for _, name := range []string{"a", "b", "]", "Icon", "Icon\r"} {
			if rs.ignores(&entry{path: name}, false, false) {
				ignored = append(ignored, name)
			}
		}
		if got := strings.Join(ignored, " "); got != tc.ignored || err != nil {
			t.Errorf("%s: ignores %q, %v; want %q", tc.name, got, err, tc.ignored)
		}
	}
}

func TestGarbledIgnoreFileIsRefused(t *testing.T) {
	for _, tc := range []struct{ name, file, line string }{
		{"Windows-1252", "*.tmp\ncaf\xe9\n", "2"},
		{"UTF-16 without a mark", "a\x00\n\x00", "1"},
		{"UTF-32", "\xff\xfe\x00\x00a\x00\x00\x00", "1"},
		{"UTF-16 after UTF-8", "a\nb\x00\r\x00\n\x00", "2"},
		{"ASCII after UTF-16", "\xff\xfea\x00\n\x00bc\r\n", "2"},
		{"ASCII after a comment in UTF-16", "\xfe\xff\x00#bcd\n", "1"},
		{"an odd number of bytes after UTF-16", "\xff\xfea\x00\n\x00b", "2"},
	} {
		dir := t.TempDir()
		write(t, dir, IgnoreFile, tc.file)
		_, err := readRules(dir, "")
		if want := "its .pinfoldignore: line " + tc.line + " is not text in UTF-8; save it as UTF-8"; err == nil || err.Error() != want {
			t.Errorf("%s: error = %v, want %s", tc.name, err, want)
		}
		if errors.Is(err, textfile.ErrNotUTF8) {
			t.Errorf("%s: the error has the advice for spreadsheets", tc.name)
		}
	}
}
