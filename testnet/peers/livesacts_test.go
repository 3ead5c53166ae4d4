//go:build secondtier && unix

package peers_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
)

// lifeAct is a kind of step. It does nothing where a person could not do it, so any list of steps is a life.
type lifeAct struct {
	name      string
	weight    int        // how often generated lives have it
	arguments [][]string // the values that each can have
	do        func(l *folderLife, args []string)

	isRoutine    bool // nearly every life has it
	worksOffline bool // it is also done while a member is off or cut off
}

// There are few paths, so that the acts meet.
var (
	lifePaths   = []string{"a", "b", "c", "x/a", "x/d", "y/d"}
	onePath     = [][]string{lifePaths}
	twoPaths    = [][]string{lifePaths, lifePaths}
	lifeMembers = [][]string{{"ann", "bob", "cleo"}}
)

var lifeActs = []lifeAct{
	{name: "write", weight: 8, arguments: onePath, do: (*folderLife).writeFile, isRoutine: true, worksOffline: true},
	{name: "delete", weight: 5, arguments: onePath, do: (*folderLife).deleteFile, isRoutine: true, worksOffline: true},
	{name: "rename", weight: 3, arguments: twoPaths, do: (*folderLife).renameFile, isRoutine: true, worksOffline: true},
	{name: "copy", weight: 2, arguments: twoPaths, do: (*folderLife).copyFile, isRoutine: true, worksOffline: true},
	{name: "rename-folder", weight: 1, do: (*folderLife).renameFolder, isRoutine: true, worksOffline: true},
	{name: "add", weight: 16, do: func(l *folderLife, _ []string) { l.save() }, isRoutine: true, worksOffline: true},
	{name: "ignore", weight: 2, arguments: [][]string{{"a", "b", "d"}}, do: (*folderLife).ignore},
	{name: "follow", weight: 2, do: (*folderLife).follow},
	{name: "stop", weight: 1, do: (*folderLife).stop},
	{name: "send", weight: 7, arguments: onePath, do: (*folderLife).send, worksOffline: true},
	{name: "accept", weight: 3, do: (*folderLife).accept},
	{name: "decline", weight: 1, do: (*folderLife).decline},
	{name: "withdraw", weight: 5, arguments: onePath, do: (*folderLife).withdraw},
	{name: "undo", weight: 3, do: (*folderLife).undo},
	{name: "remove-and-restore", weight: 1, do: (*folderLife).removeAndRestore},
	{name: "rename-item", weight: 1, do: (*folderLife).renameItem},
	{name: "name-reader", weight: 3, do: func(l *folderLife, _ []string) { l.setReader(true) }},
	{name: "remove-reader", weight: 1, do: func(l *folderLife, _ []string) { l.setReader(false) }},

	{name: "copy-out", weight: 3, arguments: onePath, do: (*folderLife).copyOut},
	{name: "move-out", weight: 2, arguments: onePath, do: (*folderLife).moveOut},
	{name: "link-out", weight: 1, do: (*folderLife).linkOut},
	{name: "restore-out", weight: 1, do: (*folderLife).restoreOut},
	{name: "save-key", weight: 1, arguments: [][]string{slices.Sorted(maps.Keys(keyForms))}, do: (*folderLife).saveKey},

	{name: "off", weight: 1, arguments: [][]string{{"bob", "cleo"}}, do: (*folderLife).switchOff},
	{name: "cut-off", weight: 1, arguments: lifeMembers, do: (*folderLife).cutOff},
	{name: "heal", weight: 8, do: (*folderLife).heal, isRoutine: true, worksOffline: true},
	{name: "restart", weight: 2, arguments: lifeMembers, do: (*folderLife).restart},
	{name: "export", weight: 3, do: (*folderLife).export},
	{name: "import", weight: 3, do: (*folderLife).importExport},
	{name: "join-again", weight: 1, do: (*folderLife).joinAgain},
	{name: "new-computer-with-key", weight: 1, do: (*folderLife).newComputerWithKey},
	{name: "new-computer", weight: 1, do: (*folderLife).newComputer},
	{name: "new-cluster", weight: 1, do: (*folderLife).newCluster},
	{name: "back-up", weight: 2, do: (*folderLife).backUp},
	{name: "roll-back", weight: 2, do: (*folderLife).rollBack},
}

func actNamed(name string) lifeAct {
	if i := slices.IndexFunc(lifeActs, func(a lifeAct) bool { return a.name == name }); i >= 0 {
		return lifeActs[i]
	}
	return lifeAct{}
}

// What Ann does on her disk.

func (l *folderLife) onDisk(at string) string { return filepath.Join(l.ann.home, "Archive", at) }

func (l *folderLife) disk() fileTree { return readTree(l.t, l.onDisk("")) }

func (l *folderLife) writeFile(args []string) { writeOldFile(l.t, l.onDisk(args[0]), l.newContent()) }

func (l *folderLife) deleteFile(args []string) {
	daemontest.NoError(l.t, os.RemoveAll(l.onDisk(args[0])))
}

func (l *folderLife) copyFile(args []string) {
	if content, exists := l.disk()[args[0]]; exists {
		writeOldFile(l.t, l.onDisk(args[1]), content)
	}
}

func (l *folderLife) renameFile(args []string) {
	if _, exists := l.disk()[args[0]]; exists {
		daemontest.NoError(l.t, os.MkdirAll(filepath.Dir(l.onDisk(args[1])), 0o700))
		daemontest.NoError(l.t, os.Rename(l.onDisk(args[0]), l.onDisk(args[1])))
	}
}

func (l *folderLife) renameFolder([]string) {
	if _, err := os.Stat(l.onDisk("x")); err == nil {
		daemontest.NoError(l.t, os.RemoveAll(l.onDisk("y")))
		daemontest.NoError(l.t, os.Rename(l.onDisk("x"), l.onDisk("y")))
	}
}

// What people do with the item.

// saveCommand returns what Ann types to make a version. She repeats her options each time, as a script would.
func (l *folderLife) saveCommand() string {
	line := "add -r ~/Archive"
	if l.follows {
		line = "follow add ~/Archive --every never --yes"
	}
	if l.hasMoved {
		line += " --new-version --name " + l.name
	}
	for _, name := range l.model.ignored {
		line += " --ignore " + name
	}
	if l.hasMoved && len(l.model.ignored) == 0 {
		line += " --unignore-all"
	}
	if l.story.isInParts {
		line += " --split"
	}

	switch {
	case l.model.cleoReads:
		line += " --readers " + l.cleo.ID(l.t).String()
	case l.story.isPrivate:
		line += " --readers " + l.ann.ID(l.t).String()
	}
	return line
}

// save reports whether pinfold has taken the folder.
func (l *folderLife) save() bool {
	said, ok := l.types(l.ann, l.saveCommand())
	if ok {
		l.noteSave(said)
	}
	return ok
}

func (l *folderLife) noteSave(said string) {
	l.hasItem = true
	l.model.save(l.disk())
	l.unjudged += said
	if l.away == nil {
		l.note(l.model.judgeSave(l.get(l.ann, l.name), l.disk(), l.unjudged))
		l.unjudged = ""
	}
}

func (l *folderLife) ignore(args []string) {
	before := l.model.ignored
	if !l.model.isIgnored(args[0]) {
		l.model.ignored = append(slices.Clone(before), args[0])
	}
	if !l.save() {
		l.model.ignored = before
	}
}

func (l *folderLife) follow([]string) {
	before := l.follows
	l.follows = true
	l.follows = l.save() || before
	l.backup = "" // it would not know whether she follows
}

func (l *folderLife) stop([]string) {
	if _, ok := l.types(l.ann, "follow rm "+l.name); ok {
		l.follows = false
		l.backup = ""
	}
}

func (l *folderLife) setReader(reads bool) {
	if !l.story.isPrivate {
		return
	}
	before := l.model.cleoReads
	l.model.cleoReads = reads
	if !l.save() {
		l.model.cleoReads = before
	}
}

// send is Bob's `add --to`.
func (l *folderLife) send(args []string) {
	if !l.hasItem || l.isOff(l.bob) {
		return
	}
	folder, name := filepath.Split(args[0])
	content := l.newContent()
	l.bob.write(name, content)
	if _, ok := l.types(l.bob, fmt.Sprintf("add ~/%s --to %s/%s", name, l.name, folder)); ok {
		l.model.sent[content] = true
	}
}

func (l *folderLife) accept([]string) {
	before := l.disk()
	said, ok := l.types(l.ann, "follow accept "+l.name)
	if hasSaved := len(l.disk()) > len(before); ok && hasSaved { // it has then scanned the folder, too
		l.noteSave(said)
	}
}

func (l *folderLife) decline([]string) {
	inbox := l.view(l.ann).inbox
	if _, ok := l.types(l.ann, "follow accept --decline "+l.name); !ok {
		return
	}
	for _, drop := range inbox {
		for _, content := range drop {
			delete(l.model.sent, content)
		}
	}
}

func (l *folderLife) withdraw(args []string) {
	before := l.view(l.ann)
	said, ok := l.types(l.ann, fmt.Sprintf("withdraw %s/%s --yes --copies", l.name, args[0]))
	if isRecorded := ok || strings.Contains(said, "is still in"); isRecorded {
		l.model.withdraw(args[0], slices.Concat(before.versions, before.inbox))
	}
}

// undo ends all withdrawals.
func (l *folderLife) undo([]string) {
	for _, at := range lifePaths {
		if l.model.withdrawn[at] == nil {
			continue
		}
		if _, ok := l.types(l.ann, fmt.Sprintf("withdraw --undo %s/%s", l.name, at)); ok {
			delete(l.model.withdrawn, at)
			delete(l.model.edited, at)
		}
	}
}

func (l *folderLife) removeAndRestore([]string) {
	if _, ok := l.types(l.ann, "pin rm --all-versions --yes --force "+l.name); ok {
		l.types(l.ann, "pin restore --yes "+l.name)
	}
}

func (l *folderLife) renameItem([]string) {
	if !l.hasItem {
		return
	}
	if _, ok := l.types(l.ann, fmt.Sprintf("pin add %s --name %[1]s2", l.name)); ok {
		l.name += "2"
		l.hasMoved = true
	}
}

// What happens to the computers.

func (l *folderLife) switchOff(args []string) {
	l.away = l.member(args[0]).Peer
	l.rig.End(l.away)
	blockNodeOf(l.away).Stop()
}

func (l *folderLife) cutOff(args []string) {
	l.away = l.member(args[0]).Peer
	l.rig.Net.Divide(*l.away.Host)
	l.rig.World.Divide(blockNodeOf(l.away))
}

// heal brings the absent member back. Ann then saves her folder, which ends any conflict that needs a person.
func (l *folderLife) heal([]string) {
	if l.away == nil {
		return
	}
	if l.away.Cancel == nil {
		blockNodeOf(l.away).Start()
		l.rig.Run(l.away)
	}
	l.rig.Net.Divide()
	l.rig.World.Divide()
	l.away = nil

	time.Sleep(5 * time.Minute)
	if l.hasItem {
		l.save()
	}
}

func (l *folderLife) restart(args []string) {
	p := l.member(args[0]).Peer
	l.rig.End(p)
	l.rig.Run(p)
}

func (l *folderLife) export([]string) {
	l.exported = filepath.Join(l.t.TempDir(), "export")
	l.mustType(l.bob, "state export "+l.exported)
}

func (l *folderLife) importExport([]string) {
	if l.exported != "" {
		l.types(l.bob, "state import "+l.exported)
		time.Sleep(5 * time.Minute) // holders replace the versions that have withdrawn files
	}
}

// joinAgain gives Ann a new key in her old directory.
func (l *folderLife) joinAgain([]string) {
	l.mustType(l.bob, "peers evict --yes --force "+l.ann.ID(l.t).String())
	daemontest.Must(l.ann.Call(l.t.Context(), api.JoinCluster, api.BodyOf(api.Join{Invite: l.rig.Invite()})))
	if err := <-l.ann.Done; !errors.Is(err, daemon.ErrRestart) {
		l.t.Fatalf("the peer has ended with %v, want a restart with its new key", err)
	}
	l.rig.Run(l.ann.Peer)
	l.beginAnew()
}

func (l *folderLife) newComputerWithKey([]string) {
	key := filepath.Join(l.t.TempDir(), "key")
	l.mustType(l.ann, "key save "+key)
	l.replaceComputer()
	l.mustType(l.ann, "key restore "+key)
	l.join(l.rig.Invite())
}

func (l *folderLife) newComputer([]string) {
	old := l.ann.ID(l.t)
	l.loseKey()
	l.replaceComputer()
	l.join(daemontest.Must(l.bob.Call(l.t.Context(), rights.InviteReplacement, rights.ReplacementInvite{ID: old})).Text)
}

// loseKey notes that only a sheet opens what her earlier computer has remembered.
func (l *folderLife) loseKey() {
	if !l.story.isPrivate {
		clear(l.model.edited)
	}
}

// replaceComputer gives Ann an empty computer. Her folder is on a disk that survives.
func (l *folderLife) replaceComputer() {
	l.rig.End(l.ann.Peer)
	blockNodeOf(l.ann.Peer).Stop()
	time.Sleep(5 * time.Minute)
	l.ann.Peer = l.rig.Prepare(map[string]string{"name": "p2"})
}

func (l *folderLife) join(invite string) {
	daemontest.Must(daemon.Join(l.t.Context(), l.ann.Options(), invite))
	l.rig.Run(l.ann.Peer)
	l.beginAnew()
}

// beginAnew does what the guides say for a new computer or a new key.
func (l *folderLife) beginAnew() {
	time.Sleep(10 * time.Minute)
	l.hasMoved = l.hasItem
	l.backup = ""
	if l.story.isPrivate {
		l.mustType(l.ann, "key add ~/sheet")
		l.ann.printSheet()
	}
}

// newCluster moves the pinset to three new members, who fetch the data from the old ones.
func (l *folderLife) newCluster([]string) {
	if l.model.cleoReads {
		return // she would need her own sheet
	}
	l.loseKey()
	l.export(nil)
	old := []*daemontest.Peer{l.bob.Peer, l.ann.Peer, l.cleo.Peer}

	l.rig = l.rig.Elsewhere()
	for _, p := range []*friend{&l.bob, &l.ann, &l.cleo} {
		p.Peer = l.rig.Join(nil)
	}
	l.mustType(l.bob, "state import "+l.exported)
	l.beginAnew()
	for _, p := range old {
		l.rig.End(p)
		blockNodeOf(p).Stop()
	}
}

func (l *folderLife) backUp([]string) { l.backup = l.ann.backUp(l.rig) }

func (l *folderLife) rollBack([]string) {
	if l.backup != "" {
		l.ann.rollBack(l.rig, l.backup)
	}
}

// backUp returns a copy of the person's data directory.
func (p friend) backUp(r *daemontest.Rig) string {
	backup := filepath.Join(p.TempDir(), "backup")
	r.End(p.Peer)
	daemontest.NoError(p.T, os.CopyFS(backup, os.DirFS(string(p.Dir))))
	r.Run(p.Peer)
	return backup
}

func (p friend) rollBack(r *daemontest.Rig, backup string) {
	r.End(p.Peer)
	daemontest.NoError(p.T, os.RemoveAll(string(p.Dir)))
	daemontest.NoError(p.T, os.CopyFS(string(p.Dir), os.DirFS(backup)))
	daemontest.NoError(p.T, filepath.WalkDir(string(p.Dir), func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chmod(path, 0o700) // CopyFS lets others read
	}))

	r.Run(p.Peer)
	time.Sleep(5 * time.Minute)
}
