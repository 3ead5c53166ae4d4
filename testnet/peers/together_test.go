//go:build secondtier && unix

package peers_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

// society is three members, each with a folder for their files.
type society struct {
	*daemontest.Rig
	alice, bob, carol owner
}

func newSociety(t *testing.T) society {
	rig := withRealBlocks(t, 3)
	member := func(i int) owner { return owner{t, rig.Peers[i], t.TempDir()} }
	return society{rig, member(0), member(1), member(2)}
}

func inSociety(t *testing.T, life func(s society)) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) { life(newSociety(t)) })
}

func (o owner) save(path, content string) { writeOldFile(o.T, filepath.Join(o.dir, path), content) }

func (o owner) remove(path string) { daemontest.NoError(o.T, os.RemoveAll(filepath.Join(o.dir, path))) }

// said returns the output of a command that must succeed.
func (o owner) said(line string) string {
	o.Helper()
	said, code := typeInProcess(o.T, o.peer, strings.Fields(strings.ReplaceAll(line, "DIR", o.dir))...)
	if code != 0 {
		o.Fatalf("%s: exit code %d:\n%s", line, code, said)
	}
	return said
}

func (o owner) expectCount(line, text string, want int) {
	o.Helper()
	if said := o.said(line); strings.Count(said, text) != want {
		o.Errorf("%s: want %q %d times in:\n%s", line, text, want, said)
	}
}

func (o owner) expectFile(path, want string) {
	o.Helper()
	if got, _ := os.ReadFile(filepath.Join(o.dir, path)); string(got) != want {
		o.Errorf("%s has %q, want %q", path, got, want)
	}
}

func TestAddedFolderKeepsWhatOthersAdd(t *testing.T) {
	inSociety(t, func(s society) {
		alice, bob := s.alice, s.bob
		alice.save("trip/a.jpg", "alice a")
		alice.save("trip/b.jpg", "alice b")
		alice.save("trip/empty", "")
		alice.types("add -r DIR/trip", "")
		bob.save("his.jpg", "bob 1")
		bob.save("blank", "")
		bob.types("add DIR/his.jpg DIR/blank --to trip/day/two", "added to")

		alice.types("add -r DIR/trip", "")
		alice.expectCount("pin versions trip", "made by", 2)
		for i := range 2 { // the second time needs the memory of what was carried
			alice.save(fmt.Sprint("trip/new", i), fmt.Sprint("alice new ", i))
			alice.types("add -r DIR/trip", "")
			bob.types("cat trip/day/two/his.jpg", "bob 1")
			bob.types("cat trip/day/two/blank", "")
		}

		bob.save("his.jpg", "bob 2")
		bob.types("add DIR/his.jpg --to trip/day/two --replace", "replaced")
		bob.types("! add DIR/his.jpg --to trip/a.jpg/below", "is a file")
		bob.types("pin rm trip/a.jpg", "")
		alice.remove("trip/b.jpg")
		alice.types("add -r DIR/trip", `your folder wins over what was removed, moved or replaced in the cluster: "a.jpg"`)
		bob.types("cat trip/day/two/his.jpg", "bob 2")
		bob.types("cat trip/a.jpg", "alice a")
		bob.types("! cat trip/b.jpg", "")

		alice.save("trip/day/two/his.jpg", "alice at his path")
		alice.types("add -r DIR/trip", "his (2).jpg")
		bob.types("cat trip/day/two/his.jpg", "alice at his path")
		bob.expectCount("ls -r trip", "his (2).jpg", 1)

		alice.types("! add -r --split DIR/trip", "--exact")
		alice.types("add -r --exact DIR/trip", "lacks files that other members have added")
		alice.expectCount("ls -r trip", "his (2).jpg", 0)
		alice.expectCount("pin versions trip", strings.TrimSpace(alice.said("add -rQn DIR/trip")), 1)
		alice.types("unlisted", "no unlisted data")
		alice.types("trash", "empty")
		alice.types("status", "safe")
	})
}

func TestOwnPeerMergesWhatItsAddHasMissed(t *testing.T) {
	inSociety(t, func(s society) {
		alice, bob := s.alice, s.bob
		alice.save("trip/old/a.jpg", "alice a")
		alice.save("trip/b.jpg", "alice b")
		alice.types("add -r DIR/trip", "")

		s.cutOff(alice.peer)
		for i := range 2 { // so that his side is the newest
			bob.save(fmt.Sprint("his", i), fmt.Sprint("bob ", i))
			bob.types(fmt.Sprintf("add DIR/his%d --to trip/old", i), "")
		}
		alice.remove("trip/old")
		alice.save("trip/b.jpg", "alice edited")
		alice.types("add -r DIR/trip", "")
		s.heal()

		bob.expectCount("pin versions trip", "lacks", 0)
		bob.types("cat trip/old/his1", "bob 1")
		bob.types("cat trip/b.jpg", "alice edited")
		bob.types("! cat trip/old/a.jpg", "")
		bob.expectCount("ls -r trip", "(2)", 0)
	})
}

func TestAddSucceedsWhileAContributionIsAway(t *testing.T) {
	inSociety(t, func(s society) {
		alice, bob := s.alice, s.bob
		alice.save("trip/a.jpg", "alice a")
		alice.types("add -r --replication 1 --on "+bob.peer.ID(bob.T).String()+" DIR/trip", "")
		bob.save("his.jpg", "bob 1")
		bob.types("add DIR/his.jpg --to trip", "")

		s.End(bob.peer)
		time.Sleep(time.Minute)
		alice.types("add -r DIR/trip", "cannot be fetched now")
		alice.save("trip/a.jpg", "alice edited")
		alice.types("add -r DIR/trip", "cannot be fetched now")
		alice.expectCount("pin versions trip --compare 1s", "lacks", 1)

		s.Run(bob.peer)
		time.Sleep(5 * time.Minute)
		alice.types("cat trip/his.jpg", "bob 1")
		alice.types("cat trip/a.jpg", "alice edited")
	})
}

func (s society) cutOff(p *daemontest.Peer) {
	t := s.alice.T
	for _, other := range s.Peers {
		if other != p {
			p.Daemon.Network().Cut(other.ID(t))
			other.Daemon.Network().Cut(p.ID(t))
		}
	}
}

func (s society) heal() {
	for _, p := range s.Peers {
		p.Daemon.Network().Heal()
	}
	time.Sleep(5 * time.Minute)
}

func TestInboxOfAFollowedFolder(t *testing.T) {
	inSociety(t, func(s society) {
		alice, bob := s.alice, s.bob
		alice.save("scans/1920/a.jpg", "alice a")
		alice.save("scans/link", "a file where he has a folder")
		alice.types("follow add DIR/scans --ignore *.tmp --chunker size-4", "")

		s.End(alice.peer)
		bob.save("box/a.jpg", "bob's own a")
		bob.save("box/b.jpg", "bob b")
		bob.save("box/c.tmp", "bob c")
		bob.save("box/.profile", "bob hidden")
		bob.types("add --hidden DIR/box/a.jpg DIR/box/b.jpg DIR/box/c.tmp DIR/box/.profile --to scans/1920", "sent to the inbox")
		bob.types("add DIR/box/b.jpg --to scans/link", "sent to the inbox")
		bob.types("add DIR/box/b.jpg --to scans/link", "sent to the inbox")
		bob.types("! add DIR/box/b.jpg --to scans --replace", "followed folder")
		s.carol.types("follow ls", "5 files from")
		s.carol.types("! follow accept scans", "only")

		s.Run(alice.peer)
		time.Sleep(10 * time.Minute)
		alice.types("health", "5 files from")
		alice.expectFile("scans/1920/b.jpg", "")
		alice.types("follow accept scans", "hidden files and symbolic links still wait")
		alice.expectFile("scans/1920/a.jpg", "alice a")
		alice.expectFile("scans/1920/a (2).jpg", "bob's own a")
		alice.expectFile("scans/link (2)/b.jpg", "bob b")
		alice.expectFile("scans/1920/.profile", "")
		bob.types("cat scans/1920/b.jpg", "bob b")
		alice.types("health", `has not found "1920/c.tmp"`)
		alice.types("health", `pinfold follow accept --decline scans`)
		bob.expectCount("pin ls", "(from", 1)
		s.carol.types("follow ls", "1 file from p2 waits for p1")

		alice.remove("scans/1920/b.jpg")
		alice.types("follow accept scans --hidden", "")
		alice.expectFile("scans/1920/.profile", "bob hidden")
		alice.expectFile("scans/1920/b.jpg", "")
		bob.expectCount("pin ls", "(from", 1)

		alice.types("follow accept scans --decline", "declined")
		bob.expectCount("pin ls", "(from", 0)
		alice.expectCount("health", "inbox", 0)
	})
}

func TestInboxAcceptsByItselfAndObeysWithdrawals(t *testing.T) {
	inSociety(t, func(s society) {
		alice, bob := s.alice, s.bob
		alice.save("scans/a.jpg", "alice a")
		alice.save("scans/private.jpg", "private content")
		alice.types("follow add DIR/scans", "")
		bob.save("box/copy.jpg", "private content")
		bob.save("box/b.jpg", "bob b")
		bob.save("box/.profile", "bob hidden")
		daemontest.NoError(bob.T, os.Symlink("/etc", filepath.Join(bob.dir, "box/etc")))
		bob.types("add -r --hidden DIR/box --to scans", "sent to the inbox")

		alice.types("withdraw --yes scans/private.jpg", "")
		time.Sleep(10 * time.Minute)
		bob.expectCount("find copy.jpg --json", "box/copy.jpg", 0)
		bob.types("add DIR/box/copy.jpg --to scans", "left out what was withdrawn")

		alice.types("follow add DIR/scans --accept", "")
		bob.types("add -r --hidden DIR/box --to scans/later", "")
		bob.types("cat scans/later/box/b.jpg", "bob b")
		if entries, _ := os.ReadDir(filepath.Join(alice.dir, "scans/later/box")); len(entries) != 1 {
			t.Errorf("her folder has got %v, want no hidden, linked or withdrawn file", entries)
		}

		folder := filepath.Join(alice.dir, "scans")
		daemontest.NoError(alice.T, errors.Join(os.Rename(folder, folder+" unmounted"), os.Mkdir(folder, 0o700)))
		bob.types("add DIR/box/b.jpg --to scans/away", "")
		warnings := func() []health.Finding { return alice.peer.Warnings(alice.T) }
		stuck := healthtest.Await(alice.T, "inbox", warnings)
		daemontest.NoError(alice.T, errors.Join(os.Remove(folder), os.Rename(folder+" unmounted", folder)))
		time.Sleep(10 * time.Minute)
		stuck.AwaitEnd(warnings)
		alice.expectFile("scans/away/b.jpg", "bob b")

		alice.types("follow rm scans --unpin --force", "they stay as items of their own")
		bob.expectCount("pin ls", "(from", 2)
	})
}

func TestOnlyARealChangeMakesAVersion(t *testing.T) {
	asOwner(t, func(o owner) {
		for folder, options := range map[string]string{"whole": "", "parts": " --split"} {
			o.save(folder+"/sub/letter", "text")
			o.types("follow add DIR/"+folder+options, "")
			for i, path := range []string{"sub", ""} {
				date := time.Date(2001+i, 1, 1, 0, 0, 0, 0, time.UTC)
				daemontest.NoError(t, os.Chtimes(filepath.Join(o.dir, folder, path), date, date))
				o.types("follow sync "+folder, "")
				o.types("follow sync --reread "+folder, "")
			}
			o.expectCount("pin versions "+folder, "made by", 1)
		}
	})
}

func TestAlarmWatchesVisibleFiles(t *testing.T) {
	asOwner(t, func(o owner) {
		fill := func(dir string, n int) {
			for i := range n {
				o.save(fmt.Sprint("home/", dir, "/", i), fmt.Sprint(dir, i))
			}
		}
		fill("letters", 10)
		fill(".cache", 100)
		o.types("follow add --hidden DIR/home", "")

		for _, next := range []string{".second", ".third"} {
			o.remove("home/.cache")
			o.remove("home/.second")
			fill(next, 100)
			o.types("follow sync home", "")
			o.types("! health", `note: source "home" has lost many hidden files, so 1 version`)
			o.expectCount("follow ls", "held", 0)
		}

		daemontest.NoError(t, os.Rename(filepath.Join(o.dir, "home/letters"), filepath.Join(o.dir, "home/.Trash")))
		o.types("follow sync home", "")
		o.types("follow ls", "10 of 10 files were removed")

		daemontest.NoError(t, os.Rename(filepath.Join(o.dir, "home/.Trash"), filepath.Join(o.dir, "home/letters")))
		o.save("home/.third/0", "a program has changed this")
		o.types("follow sync home", "")
		o.expectCount("follow ls", "held", 0)
	})
}

func TestDiffShowsAMovedFolderAsOneLine(t *testing.T) {
	asOwner(t, func(o owner) {
		for i := range 6 {
			o.save(fmt.Sprint("photos/old/", i%2, "/", i), fmt.Sprint("photo ", i))
		}
		o.save("photos/stays/a", "a")
		o.save("photos/stays/b", "b")
		o.types("add -r DIR/photos", "")

		daemontest.NoError(t, os.Rename(filepath.Join(o.dir, "photos/old"), filepath.Join(o.dir, "photos/new")))
		daemontest.NoError(t, os.Rename(filepath.Join(o.dir, "photos/stays/a"), filepath.Join(o.dir, "photos/new/a")))
		o.types("add -r DIR/photos", "")
		o.types("pin diff photos", "moved 42 B old/ -> new/ moved 1 B stays/a -> new/a from version 1 to 2: 7 files moved")
	})
}
