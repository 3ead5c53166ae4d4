//go:build secondtier && unix

package peers_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// friend types commands at a computer of their own.
type friend struct {
	*testing.T
	*daemontest.Peer
	home string
}

func sitsAt(t *testing.T, p *daemontest.Peer) friend { return friend{t, p, t.TempDir()} }

// withFriends runs a test with the members p1, p2 and p3.
func withFriends(t *testing.T, life func(t *testing.T, r *daemontest.Rig, ann, bob, cleo friend)) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 3)
		life(t, r, sitsAt(t, r.Peers[0]), sitsAt(t, r.Peers[1]), sitsAt(t, r.Peers[2]))
	})
}

// run types a line in which ~ stands for the person's folder. What follows <<< is the standard input.
func (p friend) run(line string) (said string, code int) {
	line, input, _ := strings.Cut(line, " <<< ")
	var out strings.Builder
	args := append([]string{"pinfold", "--dir", string(p.Dir)}, strings.Fields(strings.ReplaceAll(line, "~", p.home))...)
	code = cli.Run(cli.WithClient(p.Context(), p.Client), args, cli.Streams{In: strings.NewReader(input), Out: &out, Err: &out})
	return strings.Join(strings.Fields(out.String()), " "), code
}

// types expects some words in the output. A line that begins with ! must fail.
func (p friend) types(line string, want ...string) string {
	p.Helper()
	line, fails := strings.CutPrefix(line, "! ")
	said, code := p.run(line)
	isExpected := (code != 0) == fails
	for _, words := range want {
		isExpected = isExpected && strings.Contains(said, words)
	}
	if !isExpected {
		p.Errorf("%s: exit code %d, want failure %t and %q in:\n%s", line, code, fails, want, said)
	}
	time.Sleep(time.Minute)
	return said
}

func (p friend) write(path, content string) { writeOldFile(p.T, filepath.Join(p.home, path), content) }

// printSheet saves the sheet as ~/sheet, and confirms it.
func (p friend) printSheet() {
	text := daemontest.Must(p.Client.Get(p.Context(), privacy.GetSheet)).Text
	p.write("sheet", text)
	byHand, _, _ := strings.Cut(text, "Whoever")
	p.types("key print --confirm <<< " + byHand)
}

// lineOfSheet returns the row of ~/sheet that a person copies by hand.
func (p friend) lineOfSheet() string {
	return strings.TrimPrefix(strings.Split(string(daemontest.Must(os.ReadFile(filepath.Join(p.home, "sheet")))), "\n")[1], "# ")
}

func (p friend) newest(name string) pinset.Pin {
	all := versionsNamed(p.T, p.Peer, name)
	return all[len(all)-1]
}

func TestPrivateItemStaysPrivateForLife(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, _ friend) {
		for _, path := range []string{"added/will", "followed/will", "open/inner/note", "plain/note"} {
			ann.write("docs/"+path, "to Bob, in "+path)
		}
		ann.types("! add -r --private ~/docs/added", "only this computer")
		ann.types("! follow add --private ~/docs/followed", "only this computer")
		ann.types("! key print --confirm <<< AAAAAA", "of the line is wrong")
		ann.printSheet()

		for command, name := range map[string]string{"add -r": "added", "follow add": "followed"} {
			ann.types(command+" --private ~/docs/"+name, "only you can open it")
			first := ann.newest(name)
			ann.types(command + " --private ~/docs/" + name)
			if again := ann.newest(name); again.CID != first.CID {
				t.Errorf("%s: an unchanged folder has got another CID", command)
			}

			ann.types("cat "+name+"/will", "to Bob")
			bob.types("! cat "+name+"/will", "p1 can open it")
			bob.types("find will", "private, not searched")
			bob.types("pin ls", "(private)")
			ann.types("! add ~/docs/"+name+"/will", "--private=false")
			ann.types("! add ~/docs/plain/note --to "+name, "private")
			bob.types("! share "+name, "private")
			ann.types("! pin rm "+name+"/will", "private")
		}
		ann.types("! add -r ~/docs", "--private=false")
		ann.types("! follow add ~/docs", "--private=false")
		ann.types("! follow add --private=false ~/docs/followed", "is private")
		ann.types("! add --private ~/docs/added/will", "--name")
		ann.types("! add -r ~/docs/plain --name added --new-version", "is private")
		bob.write("download/will", "to Bob")
		bob.types("! add -r ~/download --name added --new-version", "is private")

		ann.types("add -r --private=false ~/docs/added")
		if all := daemontest.Must(pinset.FindItems(t.Context(), ann.Daemon.State(), pinset.PinQuery{Name: "added"})); len(all) != 2 {
			t.Errorf("--private=false has left %d items, want 2", len(all))
		}

		ann.types("add -r ~/docs/plain")
		ann.types("! add -r --private ~/docs/plain", "is not private")
		ann.types("follow add ~/docs/open")
		ann.types("! follow add --private ~/docs/open", "is not private")
		ann.types("! add -r --private ~/docs/open/inner", "followed without --private")
		ann.types("! get followed -o ~/docs/open/copy", "followed without --private")
		ann.types("! get --all -o ~/docs/open/all", "followed without --private")
		ann.types("get plain -o ~/docs/open/copy")

		ann.write("docs/open/drawer.txt", string(daemontest.Must(os.ReadFile(filepath.Join(ann.home, "sheet")))))
		ann.types("follow sync open")
		bob.types("! cat open/drawer.txt")
	})
}

func TestPrivateFolderIsKnownAfterAMove(t *testing.T) {
	if disk.BirthOf(t.TempDir()) == (disk.Birth{}) {
		t.Skip("this file system does not say when a folder was made")
	}
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, _ friend) {
		ann.write("Papers/2026/will", "to Bob")
		ann.write("attic/note", "old things")
		ann.types("add -r --readers p2 ~/Papers")
		daemontest.NoError(t, os.Rename(filepath.Join(ann.home, "Papers"), filepath.Join(ann.home, "attic", "box")))

		for _, line := range []string{"add -r ~/attic/box", "add -r ~/attic", "add ~/attic/box/2026/will", "follow add ~/attic"} {
			ann.types("! "+line, `the private item "Papers"`, "--private=false")
		}
		ann.types("add ~/attic/note")

		ann.write("open/note", "for all")
		ann.types("follow add ~/open")
		daemontest.NoError(t, os.Rename(filepath.Join(ann.home, "attic", "box"), filepath.Join(ann.home, "open", "box")))
		ann.types("follow sync open", "left out 1 file of your private items")
		ann.types("! cat open/box/2026/will")
		ann.types("follow add ~/open --private=false")
		ann.types("cat open/box/2026/will", "to Bob")

		daemontest.NoError(t, os.RemoveAll(filepath.Join(ann.home, "open", "box")))
		ann.write("attic/box/2026/list", "with the same inodes")
		ann.types("add -r ~/attic")
	})
}

func TestOnlyAPersonChoosesTheReaders(t *testing.T) {
	for _, command := range []string{"add -r", "follow add"} {
		t.Run(command, func(t *testing.T) {
			withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, cleo friend) {
				ann.write("Papers/will", "first")
				ann.write("Papers/.config/token", "secret")
				ann.printSheet()
				ann.types(command + " --private ~/Papers")
				ann.types("cat Papers/.config/token", "secret")

				ann.types("! "+command+" --readers p2 ~/Papers", "can be secrets")
				bob.types("! cat Papers/.config/token")
				ann.types(command+" --readers p2 --no-secrets ~/Papers", "cannot open the older")
				bob.types("cat Papers/will", "first")
				bob.types("! cat Papers/.config/token")
				bob.types("! cat Papers/will --version 1")
				cleo.types("status Papers", "p1 and p2 can open it")

				ann.write("Papers/will", "second")
				ann.types(command + " --private --no-secrets ~/Papers")
				bob.types("cat Papers/will", "second")
				ann.types("pin diff Papers", "will")

				ann.write("Papers/will", "the third")
				ann.types(command+" --readers p1 ~/Papers", "p2 can still open the older")
				bob.types("! cat Papers/will")
				ann.types("cat Papers/will", "the third")
			})
		})
	}
}

// Bob may write, and was a reader.
func TestWriterCannotPassFilesOffAsTheOwners(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, cleo friend) {
		ann.write("Papers/will", "to Bob")
		ann.types("follow add --readers p2,p3 ~/Papers")
		old := ann.newest("Papers")
		ann.write("Papers/will", "to Cleo")
		ann.types("follow add --readers p3 ~/Papers")

		bob.write("forged/will", "all to Bob")
		bob.types("add -r --readers p1,p3 ~/forged")
		bob.types("add -r --private=false --name open ~/forged")
		commit := func(op pinset.Op, err error) {
			daemontest.NoError(t, err)
			daemontest.Must(bob.Daemon.State().Commit(t.Context(), op))
			time.Sleep(time.Minute)
		}
		pinAsNewest := func(root cid.Cid) {
			newest := bob.newest("Papers")
			v := daemontest.Must(bob.Daemon.State().Pin(t.Context(), newest.CID, newest.Owner))
			v.CID, v.Number, v.Created = root, v.Number+1, time.Now()
			value, err := v.AsPrivate(newest.ReadingKeys()).Encode()
			commit(pinset.Op{Key: v.Key(), Value: value}, err)
		}

		// The order decides about which of them the scan below complains.
		for i, root := range []cid.Cid{bob.newest("forged").CID, bob.newest("open").CID, old.CID} {
			what := []string{"his own", "a plain", "an old"}[i]
			pinAsNewest(root)
			for _, reader := range []friend{ann, cleo} {
				if said, code := reader.run("cat Papers/will"); code == 0 || strings.Contains(said, "to Bob") {
					t.Errorf("%s version was shown as the newest: %s", what, said)
				}
			}
		}

		records := daemontest.Must(bob.Daemon.State().Records(t.Context(), follow.Records.Prefix()))
		def := follow.Records.Decode(records)["Papers"]
		def.Options = nil
		commit(follow.Records.Set("Papers", def))

		ann.write("Papers/will", "to the cat")
		ann.types("! follow sync Papers --force", "p2 has signed this version")
		time.Sleep(time.Hour)
		for _, v := range versionsNamed(t, ann.Peer, "Papers") {
			if said, _ := bob.run("cat " + v.CID.String() + "/will"); strings.Contains(said, "to the cat") || strings.Contains(said, "to Cleo") {
				t.Errorf("Bob reads version %d", v.VersionNumber())
			}
		}
		ann.types("cat Papers/will", "to the cat")
	})
}

func TestNewComputerNeedsTheSheet(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, ann, bob, _ friend) {
		bob.write("Papers/will", "to Ann")
		bob.write("Taxes/2026", "little")
		bob.printSheet()
		bob.types("follow add --private ~/Papers")
		bob.types("add -r --private ~/Taxes")
		old := bob.ID(t)
		r.End(bob.Peer)
		time.Sleep(time.Hour)

		plan := daemontest.Must(ann.Daemon.Rights().Roles.Change(t.Context(), rights.Change{Action: rights.Evict, Member: old, DryRun: true}))
		if said := strings.Join(plan.Costs, "\n"); !strings.Contains(said, "no other member can open") {
			t.Errorf("an eviction says: %s", said)
		}
		ann.types("! invite --replace p2", "no other member can open")

		next := sitsAt(t, r.Prepare(map[string]string{"name": "p2"}))
		invite := daemontest.Must(ann.Client.Call(t.Context(), rights.InviteReplacement, rights.ReplacementInvite{ID: old})).Text
		daemontest.Must(daemon.Join(t.Context(), next.Options(), invite))
		r.Run(next.Peer)
		time.Sleep(time.Hour)

		noKey := healthtest.Await(t, "no-key", healthOf(t, ann.Client))
		next.types("! get Taxes -o ~/Taxes", "key add")
		next.types("! follow add ~/Papers", "key add")
		next.write("Other/letter", "dear Ann")
		next.types("! follow add ~/Other", "--private=false")
		next.types("! add -r ~/Other", "cannot tell")

		next.types("key add "+filepath.Join(bob.home, "sheet"), "now opens")
		noKey.AwaitEnd(healthOf(t, ann.Client))

		next.types("get Taxes -o ~/Taxes", "signed by p2")
		next.types("follow add ~/Papers", "its files are back")
		if got := contents(t, datadir.Dir(filepath.Join(next.home, "Papers"))); got[filepath.Join(next.home, "Papers", "will")] != "to Ann" {
			t.Errorf("the folder has %q", slices.Collect(maps.Keys(got)))
		}

		next.write("Papers/will", "to Cleo") // a backup never stops for want of a sheet
		next.types("follow sync Papers")
		next.types("cat Papers/will", "to Cleo")
		ann.types("! cat Papers/will")
		oneKey := healthtest.Await(t, "one-key", healthOf(t, ann.Client))
		ann.types("status Papers", "one key")
		next.write("Taxes/2026", "a lot")
		next.types("! add -r --new-version ~/Taxes", "private")
		next.types("add -r --private --new-version ~/Taxes")
		next.types("pin diff Taxes", "2026")

		next.types("add -r ~/Other")

		next.printSheet()
		oneKey.AwaitEnd(healthOf(t, ann.Client))

		next.types("key save ~/Other/saved")
		next.types("add -r ~/Other")
		ann.types("! cat Other/saved")
		r.End(next.Peer)

		third := friend{t, r.Prepare(map[string]string{"name": "p2"}), next.home}
		third.types("key restore ~/Other/saved")
		daemontest.Must(daemon.Join(t.Context(), third.Options(), r.Invite()))
		r.Run(third.Peer)
		time.Sleep(time.Hour)
		third.types("cat Taxes/2026 --version 1", "little")
	})
}

func TestLeaverHearsOfTheLastKey(t *testing.T) {
	withFriends(t, func(_ *testing.T, _ *daemontest.Rig, _, bob, _ friend) {
		bob.write("Papers/will", "to Ann")
		bob.printSheet()
		bob.types("add -r --private ~/Papers")
		bob.types("leave", "no other member can open")
	})
}

func TestImportKeepsAnItemPrivate(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, ann, _, _ friend) {
		ann.write("Papers/will", "to Bob")
		ann.types("add -r --readers p2 ~/Papers")
		ann.types("state export ~/export")

		next := friend{t, r.Elsewhere().Join(nil), ann.home}
		next.types("state import ~/export")
		next.types("pin ls", "(private)")
		next.types("! add -r --new-version ~/Papers", "--private=false")
		next.types("! follow add ~/Papers", "--private=false")
	})
}

func TestWithdrawalFromAPrivateItem(t *testing.T) {
	for _, command := range []string{"add -r", "follow add"} {
		t.Run(command, func(t *testing.T) {
			withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, _ friend) {
				ann.write("Papers/a/diary", "dear diary")
				ann.write("Papers/a/will", "first")
				ann.types(command + " --readers p2 ~/Papers")
				ann.write("Papers/a/will", "second")
				ann.types(command + " --private ~/Papers")

				bob.types("! withdraw Papers/a/diary --yes", "private")
				ann.types("withdraw Papers/a/diary --yes")
				ann.types("withdraw", "diary")
				if said := bob.types("withdraw"); strings.Contains(said, "diary") {
					t.Errorf("another member sees: %s", said)
				}

				ann.write("Papers/copy", "dear diary")
				ann.write("Papers/a/will", "the third")
				ann.types(command + " --private ~/Papers")
				var wills []string
				for _, v := range versionsNamed(t, bob.Peer, "Papers") {
					tree := treeOf(t, bob.Peer, v)
					if len(tree) != 1 {
						t.Errorf("version %d has %q", v.VersionNumber(), tree)
					}
					wills = append(wills, tree["a/will"])
				}
				wantSame(t, "the wills", slices.Compact(wills[:3]), []string{"first", "second", "the third"})
				bob.types("cat Papers/a/will", "the third")
			})
		})
	}
}

func TestAlarmOfAPrivateFolderCountsItsFiles(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, cleo friend) {
		for i := range 40 {
			ann.write(fmt.Sprint("Papers/letters/", i), fmt.Sprint("letter ", i))
		}
		ann.write("Papers/will", "to Bob")
		ann.types("follow add --readers p2 ~/Papers")
		daemontest.NoError(t, os.RemoveAll(filepath.Join(ann.home, "Papers/letters")))
		ann.types("follow sync Papers")

		ann.types("follow ls", "40 of 41")
		ann.write("open/note", "for all")
		ann.types("follow add ~/open")
		ann.types("! pin deleted Papers --restore ~/open/back", "followed without --private")
		cleo.types("! pin deleted Papers", "is private")
		ann.types("pin deleted Papers --restore ~/back")
		wantSame(t, "a restored file", string(daemontest.Must(os.ReadFile(filepath.Join(ann.home, "back/letters/7")))), "letter 7")
	})
}

func TestOnlyAnAdminWhoAsksGetsPlainFiles(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World.SimulatedDAG = nil
	ann := r.Join(map[string]string{"api.listen": "127.0.0.1:0"})
	r.Join(nil)
	home := t.TempDir()
	writeOldFile(t, filepath.Join(home, "will"), "to Bob")
	root, code := typeAt(t, ann, "add", "-rQ", "--readers", "p2", home)
	if code != 0 {
		t.Fatal(root)
	}

	addresses := ann.Daemon.StartInfo(t.Context()).API
	address := addresses[slices.IndexFunc(addresses, func(a string) bool { return strings.Contains(a, "127.0.0.1") })]
	for _, scope := range []string{"admin", "read"} {
		token := daemontest.Must(ann.AddToken(t.Context(), api.Token{Scopes: []string{scope}}, "")).Text
		for _, asks := range []bool{true, false} {
			_, err := restclient.New(address, token).WithDecryption(asks).Stat(t.Context(), root+"/will")
			if isShown := asks && scope == "admin"; isShown && err != nil || !isShown && !errors.Is(err, pinset.ErrNoSuchPath) {
				t.Errorf("scope %s, decryption %t: %v", scope, asks, err)
			}
		}
	}
}

func TestPageWithdrawsFromAFollowedPrivateFolder(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, cleo friend) {
		ann.write("Papers/diary", "dear diary")
		ann.write("Papers/will", "to Bob")
		ann.types("follow add --readers p2 ~/Papers")
		item := "/web/items/" + ann.newest("Papers").CID.String()
		for who, isReader := range map[*daemontest.Peer]bool{ann.Peer: true, bob.Peer: true, cleo.Peer: false} {
			page := browse(t, who, http.MethodGet, item, nil).Body.String()
			if !strings.Contains(page, "p1 and p2 can open it") || strings.Contains(page, "diary") != isReader {
				t.Errorf("for a reader: %t, the page is:\n%s", isReader, page)
			}
		}

		question := browse(t, ann.Peer, http.MethodPost, item+"/withdraw?file=diary", url.Values{"form": {"file"}}).Body.String()
		if !strings.Contains(question, "Before you go on") {
			t.Errorf("the page does not ask:\n%s", question)
		}
	})
}
