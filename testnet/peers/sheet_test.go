//go:build secondtier && unix

package peers_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// restoresKey ends a member's computer, and gives a text to an empty one.
func (p friend) restoresKey(r *daemontest.Rig, text string) friend {
	r.End(p.Peer)
	next := friend{p.T, r.Prepare(nil), p.home}
	next.types("key restore - <<< " + text)
	return next
}

func (p friend) read(path string) string {
	return string(daemontest.Must(os.ReadFile(filepath.Join(p.home, path))))
}

func TestSheetAloneMakesHerTheSameMember(t *testing.T) {
	withPapers(t, func(t *testing.T, r *daemontest.Rig, ann, bob friend) {
		was := ann.ID(t)
		next := ann.restoresKey(r, ann.read("sheet"))
		daemontest.Must(daemon.Join(t.Context(), next.Options(), next.Dir.RestoredDirections()))
		r.Run(next.Peer)
		time.Sleep(time.Hour)

		if next.ID(t) != was {
			t.Errorf("she is %s, and was %s", next.ID(t), was)
		}
		next.types("cat Papers/will", "will")

		// The standard input of a script can be a file on the same disk.
		bob.types("status Papers", "one key")
		next.types("key print --confirm <<< " + ann.lineOfSheet())
		bob.types("status Papers", "(safe)")
	})
}

func TestSheetAsksForAnInviteWhereItCannotJoin(t *testing.T) {
	for reason, change := range map[string]func(r *daemontest.Rig, ann, bob, cleo friend){
		"no member answers": func(r *daemontest.Rig, _, bob, cleo friend) {
			r.End(bob.Peer)
			r.End(cleo.Peer)
		},
		"another steward": func(_ *daemontest.Rig, ann, bob, _ friend) {
			bob.types("steward give p3 --yes")
			ann.types("health", "have changed since your sheet")
		},
		"was evicted": func(_ *daemontest.Rig, ann, bob, _ friend) {
			bob.types("peers evict --yes --force " + ann.ID(ann.T).String())
		},
	} {
		t.Run(reason, func(t *testing.T) {
			withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, cleo friend) {
				time.Sleep(time.Minute)
				ann.printSheet()
				change(r, ann, bob, cleo)

				next := ann.restoresKey(r, ann.read("sheet"))
				_, err := daemon.Join(t.Context(), next.Options(), next.Dir.RestoredDirections())
				if !strings.Contains(fmt.Sprint(err), reason) || !strings.Contains(pinset.TodoOf(err).Advice, "invite") {
					t.Errorf("join: %v", err)
				}
			})
		})
	}
}

func TestKeyAddStoresNoLineAndCountsNoFileOfAScript(t *testing.T) {
	withPapers(t, func(t *testing.T, r *daemontest.Rig, ann, _ friend) {
		ann.types("state export ~/export")
		old := ann.read("sheet")

		next := friend{t, r.Elsewhere().Join(nil), ann.home}
		next.printSheet()
		next.types("state import ~/export")
		next.types("key add - <<< "+old, `"Papers"`)
		if strings.Contains(next.types("key print"), strings.Split(old, "\n")[1]) {
			t.Error("the computer can act as the earlier member")
		}

		if said, _ := next.run("health"); !strings.Contains(said, "have changed since your sheet") {
			t.Errorf("health says: %s", said)
		}
		reading := func() int {
			own, _ := next.Daemon.State().Authority().Member(next.ID(t))
			return len(own.Reading().Saved())
		}
		wantSame(t, "keys with a copy", reading(), 1)
		next.printSheet()
		wantSame(t, "keys with a copy after a new sheet", reading(), 2)
	})
}

func TestPinOfAnEncryptedFolderIsPrivate(t *testing.T) {
	withPapers(t, func(t *testing.T, _ *daemontest.Rig, ann, bob friend) {
		root := ann.newest("Papers").CID
		ann.types("pin rm --yes Papers")

		bob.types("! pin add --wait --name Found "+root.String(), "no member has its key")
		time.Sleep(time.Minute) // Ann has the key, and names it
		bob.types("status Found", "(safe)", "p2 can open it")
		ann.types("cat Found/will", "will")
	})
}

func TestReaderSeesTheTrueName(t *testing.T) {
	withPapers(t, func(t *testing.T, _ *daemontest.Rig, ann, bob friend) {
		ann.write("divorce.docx", "dear Bob")
		ann.types("add --private --name Doc ~/divorce.docx")
		ann.types("ls Doc", "divorce.docx")
		ann.types("find divorce", "Doc (divorce.docx)")
		ann.types("find Doc", "Doc (divorce.docx)")
		ann.types("get --all -o ~/all")
		wantSame(t, "the file", ann.read("all/divorce.docx"), "dear Bob")
		if said := bob.types("find divorce") + bob.types("status Doc"); strings.Contains(said, "divorce") {
			t.Errorf("Bob sees: %s", said)
		}

		bob.types("get "+ann.newest("Doc").CID.String()+" -o ~/encrypted", "encrypted folder")
		stranger := friend{t, &daemontest.Peer{Dir: bob.Dir, Client: bob.Client}, ann.home}
		stranger.types("! get --all --disk "+bob.home+"/encrypted -o ~/none", "no key opens")
		stranger.types("get --all --disk " + bob.home + "/encrypted --key ~/sheet -o ~/rescued")
		wantSame(t, "the rescued file", ann.read("rescued/divorce.docx"), "dear Bob")
	})
}

// indexOf returns the CIDs to which all index parts link.
func (p friend) indexOf(r *daemontest.Rig) (links []string) {
	for part, err := range p.Daemon.State().Pins(p.Context(), "") {
		daemontest.NoError(p.T, err)
		if !part.IsIndex() {
			continue
		}
		for _, holder := range r.Peers {
			block, _ := blockNodeOf(holder).LocalBlock(p.Context(), part.CID) // not every member has it
			all, _ := parts.LinksOf(block)
			for _, l := range all {
				links = append(links, l.Cid.String())
			}
		}
	}
	return links
}

func TestWhatOpensTheFilesIsInTheIndex(t *testing.T) {
	for cutter, flag := range map[string]string{"its adder": "--split", "a friend": ""} {
		t.Run(cutter, func(t *testing.T) {
			withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, _ friend) {
				ann.writeAll("Papers", "will", "2025/tax", "2026/tax")
				ann.printSheet()
				ann.types("add -r --private ~/Papers " + flag)
				root := ann.newest("Papers").CID.String()
				if flag == "" {
					bob.types("pin add --split " + root)
				}
				time.Sleep(time.Hour)

				cids := regexp.MustCompile(`bafk\w+`)
				opening := cids.FindAllString(bob.types("ls "+root+"/listings"), -1)
				opening = append(opening, regexp.MustCompile(`(bafk\w+) [^b]+ index.age`).FindStringSubmatch(bob.types("--wide ls " + root))[1])
				wantSame(t, "the objects that open the files", len(opening), 4)

				index := ann.indexOf(r)
				for _, object := range cids.FindAllString(bob.types("ls "+root+"/data"), -1) {
					wantSame(t, "whether the index has "+object, slices.Contains(index, object), slices.Contains(opening, object))
				}
				wantSame(t, "whether it has index.age", slices.Contains(index, opening[3]), true)
				ann.types("cat Papers/2026/tax", "2026/tax")
			})
		})
	}
}

func TestReaderSeesWhichFileHasChanged(t *testing.T) {
	withPapers(t, func(t *testing.T, _ *daemontest.Rig, ann, bob friend) {
		folder := files.NewMapDirectory(map[string]files.Node{"in box.db": files.NewBytesFile([]byte("mixed"))})
		options := url.Values{"private": {"true"}, "name": {"Mail"}, "from": {"here"}}
		changed := func() []string { return []string{"in box.db"} }
		for _, err := range ann.AddChanging(t.Context(), files.NewMapDirectory(map[string]files.Node{"Mail": folder}), options, changed) {
			daemontest.NoError(t, err)
		}

		ann.types("! get Mail -o ~/Mail", `"Mail/in box.db" changed while it was read`)
		if said, _ := bob.run("get " + ann.newest("Mail").CID.String() + " -o ~/Mail"); strings.Contains(said, "in box") {
			t.Errorf("Bob sees: %s", said)
		}
	})
}

func TestSavingNeverOverwritesAKey(t *testing.T) {
	withPapers(t, func(t *testing.T, r *daemontest.Rig, ann, bob friend) {
		bob.printSheet()
		ann.types("key save ~/stick")
		ann.run("key add " + filepath.Join(bob.home, "sheet"))
		ann.types("key save ~/stick")

		next := ann.restoresKey(r, ann.lineOfSheet())
		before := next.read("stick")
		next.types("! key save ~/stick", "a key that this computer lacks")
		wantSame(t, "the stick", next.read("stick"), before)
		next.types("! key save /dev/null", "standard output")
	})
}
