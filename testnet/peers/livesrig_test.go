//go:build secondtier && unix

package peers_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// lifeMark begins the content of each file of a life.
const lifeMark = "the text of file "

// folderLife plays a story with three whole peers. Ann has the folder, Bob is the admin and sends files, and Cleo can be a reader.
type folderLife struct {
	t              *testing.T
	story          lifeStory
	rig            *daemontest.Rig
	ann, bob, cleo friend

	model  *lifeModel
	broken breach
	diary  strings.Builder

	name     string // of the item
	hasItem  bool
	follows  bool
	hasMoved bool             // whether the item's name, her computer or her key has changed, so that she must name the item
	away     *daemontest.Peer // the member that is off or cut off, or nil
	exported string           // path of the last export, or ""
	backup   string           // path of a copy of her data directory, or ""
	unjudged string           // what pinfold has said about her versions while a member was away
	files    int              // how many were made

	trees map[seenVersion]fileTree
}

// seenVersion is a version as one computer has read it.
type seenVersion struct {
	by  *daemontest.Peer
	cid string
}

func newFolderLife(t *testing.T, story lifeStory) *folderLife {
	r := withRealBlocks(t, 3)
	l := &folderLife{
		t: t, story: story, rig: r, bob: sitsAt(t, r.Peers[0]), ann: sitsAt(t, r.Peers[1]), cleo: sitsAt(t, r.Peers[2]),
		model: newLifeModel(story.isInParts), name: "Archive", trees: map[seenVersion]fileTree{},
	}

	// No step touches the first file, so the folder is never empty.
	for _, at := range []string{"first", "a", "b", "x/a", "x/d"} {
		l.writeFile([]string{at})
	}
	if story.isPrivate {
		l.ann.printSheet()
	}
	return l
}

func (l *folderLife) newContent() string {
	l.files++
	return fmt.Sprint(lifeMark, l.files)
}

func (l *folderLife) member(name string) friend {
	return map[string]friend{"ann": l.ann, "bob": l.bob, "cleo": l.cleo}[name]
}

func (l *folderLife) isOff(p friend) bool { return p.Cancel == nil }

// note keeps the first broken rule.
func (l *folderLife) note(b breach) {
	if l.broken.rule == 0 {
		l.broken = b
	}
}

// do plays a step. If all members are together then, it lets the step settle, and asks the model.
func (l *folderLife) do(step lifeStep) {
	act := actNamed(step[0])
	if l.away != nil && !act.worksOffline {
		return
	}

	fmt.Fprintf(&l.diary, "== %s\n", strings.Join(step, " "))
	act.do(l, step[1:])
	if l.away != nil || !l.hasItem {
		return
	}

	time.Sleep(30 * time.Second)
	l.note(l.model.judge(l.view(l.ann)))
	if l.story.isPrivate {
		l.note(l.model.judgeReader(l.view(l.cleo)))
		l.note(l.findPlainBytes())
	}
}

// types runs a command, and reports whether it has succeeded. A refusal is a right answer if it changes nothing.
func (l *folderLife) types(p friend, line string) (said string, ok bool) {
	before := l.versionsAt(p)
	said, code := p.run(line)
	fmt.Fprintf(&l.diary, "$ %s\n    %d: %s\n", line, code, said)

	if after := l.versionsAt(p); code != 0 && !slices.Equal(before, after) {
		l.note(breaks(refusalChangesNothing, "%q has failed, but has changed the versions", line))
	}
	time.Sleep(30 * time.Second)
	return said, code == 0
}

// mustType is for the commands that only prepare an event. The peer need not run.
func (l *folderLife) mustType(p friend, line string) {
	if said, code := p.run(line); code != 0 {
		l.t.Fatalf("%s: %s\n%s\n%s", line, said, l.story, l.diary.String())
	}
	time.Sleep(time.Minute)
}

// pinsAt returns what `pin ls --all-versions` lists.
func (l *folderLife) pinsAt(p friend) (pins []pinset.Pin) {
	for pin, err := range p.Pins(l.t.Context()) {
		daemontest.NoError(l.t, err)
		if pin.ReplacedBy() == "" {
			pins = append(pins, pin)
		}
	}
	return pins
}

func (l *folderLife) versionsAt(p friend) (cids []string) {
	for _, pin := range l.pinsAt(p) {
		cids = append(cids, pin.CID.String())
	}
	return cids
}

// get returns what `pinfold get` saves for a name or a CID. The model judges what a failure leaves out.
func (l *folderLife) get(p friend, what string) fileTree {
	dir := daemontest.Must(os.MkdirTemp(l.ann.home, "download"))
	defer func() { daemontest.NoError(l.t, os.RemoveAll(dir)) }()

	line := "get " + what + " -o " + filepath.Join(dir, "files")
	said, code := p.run(line)
	if strings.Contains(said, "may not be its owner's") { // a reader cannot know that a new key is Ann's, and does as the hint says
		newest := slices.MaxFunc(slices.DeleteFunc(l.pinsAt(p), func(v pinset.Pin) bool { return v.Name != l.name }), pinset.CompareVersions)
		said, code = p.run(fmt.Sprint(line, " --version ", newest.VersionNumber()))
	}
	if code != 0 {
		fmt.Fprintf(&l.diary, "$ get %s\n    %d: %s\n", what, code, said)
	}
	daemontest.NoError(l.t, os.MkdirAll(filepath.Join(dir, "files"), 0o700))
	return readTree(l.t, filepath.Join(dir, "files"))
}

func (l *folderLife) view(p friend) lifeView {
	if !l.hasItem {
		return lifeView{}
	}

	v := lifeView{newest: l.get(p, l.name)}
	for _, pin := range l.pinsAt(p) {
		seen := seenVersion{p.Peer, pin.CID.String()}
		if len(l.trees[seen]) == 0 {
			l.trees[seen] = l.get(p, seen.cid)
		}

		if strings.Contains(pin.Name, "(from ") {
			v.inbox = append(v.inbox, l.trees[seen])
		} else {
			v.versions = append(v.versions, l.trees[seen])
		}
	}
	return v
}

// findPlainBytes searches the blocks of the other members, without asking pinfold.
func (l *folderLife) findPlainBytes() breach {
	for _, name := range []string{"bob", "cleo"} {
		blocks, _ := blockNodeOf(l.member(name).Peer).Kept()
		for _, data := range blocks {
			if bytes.Contains(data, []byte(lifeMark)) {
				return breaks(nothingIsRevealed, "%s has a block with plain text", name)
			}
		}
	}
	return breach{}
}

// loseComputer ends a life: Ann's computer dies with its disk. If her item was called safe, Bob must get all of it.
func (l *folderLife) loseComputer() {
	l.do(lifeStep{"heal"})
	if !l.hasItem || l.broken.rule != 0 {
		return
	}
	time.Sleep(5 * time.Minute)
	if said, _ := l.types(l.ann, "status "+l.name); !strings.Contains(said, "(safe)") {
		l.t.Logf("the item is not called safe: %s", said)
		return
	}

	want := l.get(l.ann, l.name)
	l.rig.End(l.ann.Peer)
	blockNodeOf(l.ann.Peer).Stop()
	if l.story.isPrivate { // she has kept only the rows that she has read back
		byHand, _, _ := strings.Cut(string(daemontest.Must(os.ReadFile(filepath.Join(l.ann.home, "sheet")))), "Whoever")
		l.mustType(l.bob, "key add - <<< "+byHand)
	}
	if got := l.get(l.bob, l.name); !maps.Equal(got, want) {
		l.note(breaks(safeComesBack, "Bob gets %q, want %q", got, want))
	}
}

func blockNodeOf(p *daemontest.Peer) *ipfsclienttest.Fake {
	if node, isPlain := p.Node.(*ipfsclienttest.Fake); isPlain {
		return node
	}
	return fakeOf(p)
}
