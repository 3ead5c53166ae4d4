//go:build secondtier

package commands

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var seeds = flag.Int("folder.seeds", 4, "number of folders in TestHostileFolders")

func run(t *testing.T, p testnettest.Peer, args ...string) (out, errs string, code int) {
	var stdout, stderr bytes.Buffer
	code = cli.Run(t.Context(), append([]string{"pinfold", "--dir", p.Dir}, args...), cli.Streams{Out: &stdout, Err: &stderr})
	return strings.TrimSpace(stdout.String()), stderr.String(), code
}

var names = []string{"a", "A", "b c", ".env", "x.tmp", "-rf", "100%2F+", "new\nline", `q"\`, "é", "e\u0301", "\u202f", "caf\xe9", strings.Repeat("ß", 127)}

// mutate makes one random change below a folder. It ignores errors, because the test compares with
// whatever comes of the change.
func mutate(dice *rand.Rand, root, dataDir string) {
	pick := func() string {
		at := root
		for range dice.IntN(3) {
			at = filepath.Join(at, fmt.Sprint("d", dice.IntN(2)))
		}
		_ = os.MkdirAll(at, 0o750)
		return filepath.Join(at, names[dice.IntN(len(names))])
	}

	at := pick()
	sameTime := time.Unix(1e9, 0)
	replace := func(create func() error) {
		_ = os.RemoveAll(at)
		_ = create()
	}
	isFile := func() bool {
		info, err := os.Lstat(at)
		return err == nil && info.Mode().IsRegular()
	}
	switch n := dice.IntN(20); {
	case n == 0:
		_ = os.RemoveAll(at)
	case n <= 2:
		_ = os.Rename(at, pick())
	case n == 3:
		targets := []string{"nowhere", ".", "../d0", "a", "/proc/self/mem", filepath.Join(dataDir, "identity.key")}
		replace(func() error { return os.Symlink(targets[dice.IntN(len(targets))], at) })
	case n == 4:
		replace(func() error { return syscall.Mkfifo(at, 0o600) })
	case n == 5:
		replace(func() error { return os.Mkdir(at, 0o700) })
	case n == 6:
		_ = os.Link(at, pick())
	case n == 7 && isFile():
		_ = os.Chmod(at, []fs.FileMode{0o200, 0o400, 0o755}[dice.IntN(3)]) // root can read all of these
	case n == 8 && isFile():
		_ = os.Truncate(at, dice.Int64N(600_000))
	case n == 9 && filepath.Dir(at) != root: // even root cannot read a folder whose rules are not a file
		at = filepath.Join(filepath.Dir(at), folder.IgnoreFile)
		if os.Remove(at) != nil {
			_ = os.Mkdir(at, 0o700)
		}
	case n == 10:
		_ = os.WriteFile(filepath.Join(root, folder.IgnoreFile), []byte([]string{"", "/d1/d0/", "[aA]\n!/a"}[dice.IntN(3)]), 0o600)
	default:
		if !isFile() {
			_ = os.RemoveAll(at)
		}
		_ = os.WriteFile(at, fmt.Append(nil, 100+dice.IntN(900)), 0o640)
		_ = os.Chtimes(at, sameTime, sameTime)
	}
}

// describe returns the entries of a folder by their paths. It does not enter those in named.
func describe(dir string, stat func(string) (fs.FileInfo, error), named map[string]folder.Reason) map[string]string {
	entries := map[string]string{}
	var visit func(at string)
	visit = func(at string) {
		onDisk := filepath.Join(dir, at)
		asInJSON := strings.ToValidUTF8(at, "\ufffd")
		if why := named[asInJSON]; why != "" && why != folder.Link {
			return
		}

		info, err := stat(onDisk)
		if err != nil {
			entries[asInJSON] = err.Error()
			return
		}

		entries[asInJSON] = fmt.Sprint(info.Mode(), " ", info.ModTime().UnixNano())
		switch info.Mode().Type() {
		case fs.ModeSymlink:
			entries[asInJSON], _ = os.Readlink(onDisk)
		case fs.ModeDir:
			list, _ := os.ReadDir(onDisk)
			for _, e := range list {
				visit(path.Join(at, e.Name()))
			}
		case 0:
			data, _ := os.ReadFile(onDisk)
			entries[asInJSON] += fmt.Sprintf(" %.8x", sha256.Sum256(data))
		}
	}

	visit(".")
	return entries
}

// expected returns what a version must have: the folder without the named entries, and for those
// that cannot be read, what the last version had.
func expected(dir string, options []string, omitted []folder.Omission, last map[string]string) map[string]string {
	named := map[string]folder.Reason{}
	for _, o := range omitted {
		for _, p := range o.Paths {
			named[strings.TrimPrefix(p, filepath.Base(dir)+"/")] = o.Reason
		}
	}

	stat := os.Lstat
	if slices.Contains(options, "--dereference-symlinks") {
		stat = os.Stat
	}

	want := describe(dir, stat, named)
	for p, text := range last {
		for above := p; above != "."; above = path.Dir(above) {
			if named[above] == folder.Unreadable {
				want[p] = text
			}
		}
	}
	return want
}

func TestHostileFolders(t *testing.T) {
	tiertest.Second(t, "follows random folders through many changes")
	t.Parallel()
	p := testnettest.StartPeer(t, "alice", "")
	choices := [][]string{{"--dereference-symlinks", "--no-secrets"}, {"--hidden", "--ignore", "*.tmp", "--ignore", "b c"}, {"--cid-version", "1", "--chunker", "size-100000", "--hidden"}, {"--no-secrets"}}
	for seed := range tiertest.Seeds(0, *seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			dice := rand.New(rand.NewPCG(uint64(seed), 0))
			dir := filepath.Join(t.TempDir(), fmt.Sprint("folder", seed))
			var last map[string]string
			for range 6 {
				for range 25 {
					mutate(dice, dir, p.Dir)
				}
				stays := filepath.Join(dir, ".stays")
				if err := errors.Join(os.WriteFile(stays, []byte(dir), 0o600), os.Chmod(stays, 0o644)); err != nil {
					t.Fatal(err)
				}
				last = checkPass(t, p, dir, choices[seed%len(choices)], last)
			}
		})
	}
}

// checkPass stores a folder in both ways, and returns what `get` gives back.
func checkPass(t *testing.T, p testnettest.Peer, dir string, options []string, last map[string]string) map[string]string {
	added, addWarnings, addCode := run(t, p, append([]string{"add", "-r", "-Q", dir}, options...)...)
	out, warnings, code := run(t, p, append([]string{"--json", "follow", "add", dir}, options...)...)
	var s follow.Source
	if err := json.Unmarshal([]byte(out), &s); err != nil || code != 0 {
		t.Fatalf("follow add: %s%v", warnings, err)
	}
	if got := s.Versions[0].CID.String(); got != added {
		t.Fatalf("follow gives %s, and add %s\n%s", got, added, addWarnings)
	}
	if addWarnings, _, _ = strings.Cut(addWarnings, "pinfold: error"); addWarnings != warnings {
		t.Errorf("add says\n%s\nfollow says\n%s", addWarnings, warnings)
	}

	isIncomplete := len(s.Omitted) > 0 && s.Omitted[0].IsFault()
	health, _, _ := run(t, p, "health")
	if warns := strings.Contains(health, fmt.Sprintf("%q is not saved completely", s.Name)); warns != isIncomplete || (addCode != 0) != isIncomplete {
		t.Errorf("add exits with %d after\n%s\nhealth says\n%s", addCode, warnings, health)
	}

	back := filepath.Join(t.TempDir(), "back")
	if _, errs, code := run(t, p, "get", added, "-o", back); code != 0 {
		t.Fatalf("get: %s", errs)
	}

	got, want := describe(back, os.Lstat, nil), expected(dir, options, s.Omitted, last)
	for _, at := range slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(want))) {
		if got[at] != want[at] {
			t.Fatalf("%q is %q, want %q\n%s", at, got[at], want[at], warnings)
		}
	}

	t.Logf("%d entries\n%s", len(got), warnings)
	return got
}

func TestGetNamesAFileThatChangedWhileItWasRead(t *testing.T) {
	t.Parallel()
	p := testnettest.StartPeer(t, "alice", "")
	dir := filepath.Join(t.TempDir(), "books")
	out := t.TempDir()
	store := func(name, text string) string {
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		root, _, _ := run(t, p, "add", "-r", "-Q", dir)
		return root
	}
	store("letter", "dear")
	store("db", "steady")

	// A real writer could be held up for a whole read.
	report := folders.ChangedReport{CID: cid.MustParse(store("db", "mixed")), Paths: [][]byte{[]byte("db")}}
	if _, err := restclient.New(datadir.Dir(p.Dir).Socket(), "").Call(t.Context(), folders.ReportChanged, report); err != nil {
		t.Fatal(err)
	}

	named := []string{`"books/db" changed while it was read`, "last steady in version 2"}
	p.Expect(
		testnettest.Command{Args: "get books -o " + out + "/one", Code: 4, Text: named},
		testnettest.Command{Args: "get --all -o " + out + "/all", Code: 4, Text: named},
		testnettest.Command{Args: "get books/letter -o " + out + "/letter"},
		testnettest.Command{Args: "get books --version 2 -o " + out + "/steady"},
		testnettest.Command{Args: "pin rm books/letter"},
		testnettest.Command{Args: "get books -o " + out + "/edited", Code: 4, Text: named},
		testnettest.Command{Args: "pin rm books/db"},
		testnettest.Command{Args: "get books -o " + out + "/empty"},
		testnettest.Command{Args: "pin deleted books --restore " + out + "/deleted", Code: 4, Text: named},
	)
	if got, err := os.ReadFile(out + "/deleted/db"); string(got) != "mixed" {
		t.Errorf("the restored file has %q, %v", got, err)
	}
}
