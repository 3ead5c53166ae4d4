//go:build secondtier && unix

package peers_test

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// archive is a folder that Alice keeps, and to which the others contribute. Each content is used once.
type archive struct {
	society
	random     *rand.Rand
	isFollowed bool

	own         map[string]string // content of her files, by their paths
	deleted     []string          // content that she has removed or overwritten
	contributed []string
	made        int
}

func TestContributionsSurviveSplitsAndKills(t *testing.T) {
	for seed := range tiertest.Seeds[uint64](4, 40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inSociety(t, func(s society) {
				a := &archive{society: s, random: rand.New(rand.NewPCG(seed, 145)), isFollowed: seed%2 == 1, own: map[string]string{"first": "first"}}
				s.alice.save("archive/first", "first")
				s.alice.types(map[bool]string{false: "add -r DIR/archive", true: "follow add DIR/archive"}[a.isFollowed], "")

				events := []func(){a.changeDisk, a.changeDisk, a.contribute, a.contribute, a.contribute, a.split, a.heal, a.kill, a.accept}
				for range 25 {
					events[a.random.IntN(len(events))]()
					time.Sleep(time.Duration(a.random.IntN(20)) * time.Second)
				}
				a.heal()
				a.scan() // a conflict in which both sides have done more than add needs this
				a.heal()
				a.check()
			})
		})
	}
}

// newFile returns one of a few paths, so that they collide.
func (a *archive) newFile() (dir, name, content string) {
	a.made++
	return []string{"", "x", "x/y"}[a.random.IntN(3)], fmt.Sprint("f", a.random.IntN(3)), fmt.Sprint("content ", a.made, ".")
}

func (a *archive) changeDisk() {
	dir, name, content := a.newFile()
	path := filepath.Join(dir, name)
	old, isHers := a.own[path]
	if _, err := os.Stat(filepath.Join(a.alice.dir, "archive", path)); err == nil && !isHers {
		return // she has accepted it
	}
	if isHers {
		a.deleted = append(a.deleted, old)
	}

	if isHers && a.random.IntN(2) == 0 {
		a.alice.remove("archive/" + path)
		delete(a.own, path)
	} else {
		a.alice.save("archive/"+path, content)
		a.own[path] = content
	}
	a.scan()
}

func (a *archive) scan() {
	a.alice.Log(a.own, a.alice.said(map[bool]string{false: "add -rQ DIR/archive", true: "follow sync archive"}[a.isFollowed]))
}

func (a *archive) contribute() {
	who := []owner{a.bob, a.carol}[a.random.IntN(2)]
	dir, name, content := a.newFile()
	who.save(name, content)
	said, code := typeInProcess(who.T, who.peer, "add", filepath.Join(who.dir, name), "--to", "archive/"+dir)
	who.Log(content, said)
	if code == 0 { // a member that is cut off can lack the data of the newest version
		a.contributed = append(a.contributed, content)
	}
}

func (a *archive) split() { a.cutOff(a.Peers[a.random.IntN(3)]) }

func (a *archive) kill() {
	p := a.Peers[a.random.IntN(3)]
	a.End(p)
	a.Run(p)
}

func (a *archive) accept() {
	if a.isFollowed {
		said, _ := typeInProcess(a.alice.T, a.alice.peer, "follow", "accept", "archive") // the drops can be out of reach
		a.alice.Log(said)
	}
}

// contentsOf returns the files below a folder by their paths.
func contentsOf(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	daemontest.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all[path] = string(daemontest.Must(os.ReadFile(filepath.Join(dir, path))))
		}
		return err
	}))
	return all
}

func (a *archive) check() {
	t := a.alice.T
	if a.isFollowed { // what is in the inbox must be able to arrive
		a.alice.types("follow accept archive", "")
		a.heal()
		a.bob.expectCount("pin ls", "(from", 0)
	}
	a.carol.types("get archive -o DIR/newest", "")
	newest, onDisk := contentsOf(t, filepath.Join(a.carol.dir, "newest")), contentsOf(t, a.alice.dir)
	contents := slices.Collect(maps.Values(newest))

	for path, content := range a.own {
		if newest[path] != content || onDisk["archive/"+path] != content {
			t.Errorf("her file %s has %q in the newest version and %q on her disk, want %q", path, newest[path], onDisk["archive/"+path], content)
		}
	}
	for _, content := range a.contributed {
		if !slices.Contains(contents, content) {
			t.Errorf("the newest version lacks the contribution %q: %v", content, newest)
		}
	}
	for _, content := range a.deleted {
		if slices.Contains(contents, content) {
			t.Errorf("the newest version has %q, which she has deleted: %v", content, newest)
		}
	}
	for path := range onDisk {
		if _, isHers := a.own[strings.TrimPrefix(path, "archive/")]; !strings.HasPrefix(path, "archive/") || !isHers && !a.isFollowed {
			t.Errorf("pinfold has written %s to her disk", path)
		}
	}
}
