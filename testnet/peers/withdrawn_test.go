//go:build secondtier

package peers_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"html"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// withGateways is withRealBlocks for peers that serve links.
func withGateways(t *testing.T, peers int) *daemontest.Rig {
	r := withRealBlocks(t, 0)
	for range peers {
		p := r.Prepare(map[string]string{"gateway.listen": "127.0.0.1:0", "gateway.url": "http://files.example.org"})
		p.HasGateway = true
		r.Add(p, "")
	}
	return r
}

func writeFiles(t *testing.T, dir string, texts map[string]string) string {
	for name, text := range texts {
		writeOldFile(t, filepath.Join(dir, name), text)
	}
	return dir
}

func share(t *testing.T, p *daemontest.Peer, path string, isLatest bool) string {
	return daemontest.Must(p.Call(t.Context(), gateway.AddShare, api.BodyOf(gateway.ShareRequest{Path: path, Latest: isLatest}))).Shares[0].Path
}

// served returns what a link gives, or "".
func served(t *testing.T, p *daemontest.Peer, link string) string {
	client := p.Gateway()
	client.Timeout = time.Minute
	answer := daemontest.Must(client.Get("http://files.example.org" + link))
	body := readAndClose(t, answer.Body)
	if answer.StatusCode == http.StatusOK {
		return body
	}
	return ""
}

func withdrawalsAt(t *testing.T, p *daemontest.Peer) []items.Withdrawal {
	return daemontest.Must(p.Call(t.Context(), items.ListWithdrawals, items.WithdrawalQuery{Search: time.Minute}))
}

func TestWithdrawnContentStaysOutUnderAnyName(t *testing.T) {
	t.Parallel()
	large := string(daemontest.Noise(1, 9<<20)) // waits on the disk while it is checked
	for _, way := range []string{"follow", "add"} {
		t.Run(way, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				alice := withGateways(t, 1).Peers[0]
				dir := writeFiles(t, filepath.Join(t.TempDir(), "Archive"), map[string]string{"2024/tax": "secret", "2024/film": large, "letter": "letter"})
				save := func() string {
					if way == "add" {
						out, _ := typeInProcess(t, alice, "add", "-r", dir)
						return out
					}
					return fmt.Sprint(alice.Follow(t, follow.SourceRequest{Source: dir, Keep: 100, Every: follow.Never, Renews: 100}).Omitted)
				}
				save()
				first := versionsNamed(t, alice, "Archive")[0].CID.String()
				former, harmless, latest := share(t, alice, first+"/2024/", false), share(t, alice, first+"/letter", false), share(t, alice, first, true)
				daemontest.NoError(t, os.Rename(filepath.Join(dir, "2024"), filepath.Join(dir, "2025")))
				save()

				mustType(t, alice, "withdraw", "Archive/2025", "--yes")
				writeFiles(t, dir, map[string]string{"2025/new": "chosen", "moved/tax": "secret", "moved/film": large, "moved/other": large[1:] + "x", "moved/same size": "public"})
				if said := save(); !strings.Contains(said, "withdrawn") || !strings.Contains(said, "moved/tax") {
					t.Errorf("the next version says only: %.500s", said)
				}

				time.Sleep(10 * time.Minute)
				var got []string
				for _, v := range versionsNamed(t, alice, "Archive") {
					got = append(got, strings.Join(slices.Sorted(maps.Keys(treeOf(t, alice, v))), ", "))
				}
				wantSame(t, "files of the versions", slices.Compact(got), []string{"letter", "letter, moved/other, moved/same size"})
				wantSame(t, "links", []string{served(t, alice, former+"tax"), served(t, alice, harmless), served(t, alice, latest+"moved/tax"), served(t, alice, latest+"letter")}, []string{"", "letter", "", "letter"})
				if served(t, alice, latest+"moved/other") != large[1:]+"x" {
					t.Error("a large file with the size of a withdrawn one has changed")
				}
			})
		})
	}
}

func TestCopiesStayUnlessSomebodyChooses(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		alice := withRealBlocks(t, 1).Peers[0]
		dir := writeFiles(t, filepath.Join(t.TempDir(), "Archive"), map[string]string{"private/tax": "secret", "private/empty": "", "copy": "secret", "empty": ""})
		mustType(t, alice, "add", "-r", dir)
		files := func() map[string]string {
			mustType(t, alice, "add", "-r", dir)
			versions := versionsNamed(t, alice, "Archive")
			return treeOf(t, alice, versions[len(versions)-1])
		}

		mustType(t, alice, "withdraw", "Archive/private", "--yes")
		wantSame(t, "files", files(), map[string]string{"copy": "secret", "empty": ""})
		wantSame(t, "what the list names", withdrawalsAt(t, alice)[0].Kept, `"copy"`)

		address := "/web/items/" + versionsNamed(t, alice, "Archive")[0].CID.String() + "/withdraw?file=private"
		page := browse(t, alice, http.MethodPost, address, url.Values{"copies": {""}}).Body.String()
		_, agreed, _ := strings.Cut(page, `name="agreed" value="`)
		agreed, _, _ = strings.Cut(agreed, `"`)
		wantSame(t, "files before the answer", files(), map[string]string{"copy": "secret", "empty": ""})
		browse(t, alice, http.MethodPost, address, url.Values{"copies": {""}, "agreed": {html.UnescapeString(agreed)}})
		wantSame(t, "files after it", files(), map[string]string{"empty": ""})

		if page := browse(t, alice, http.MethodGet, "/web/withdrawals", nil).Body.String(); strings.Count(page, "Archive/private") != 1 {
			t.Errorf("the list does not have the withdrawal once: %s", page)
		}

		// Under its new name, the folder begins a second item.
		mustType(t, alice, "pin", "add", "Archive", "--name", "Papers")
		mustType(t, alice, "add", "-r", writeFiles(t, dir, map[string]string{"new": "new"}), "--name", "Papers")
		for _, v := range versionsNamed(t, alice, "Papers") {
			wantSame(t, "the file after a rename", treeOf(t, alice, v)["private/tax"], "")
		}
	})
}

func TestFollowerObeysOnlyItsOwnWithdrawals(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 2)
		bob, alice := r.Peers[0], r.Peers[1]
		dir, _ := followPhotos(t, alice)
		mustType(t, alice, "withdraw", "Photos/first", "--yes")
		time.Sleep(time.Minute)
		if out, code := typeInProcess(t, bob, "withdraw", "--undo", "Photos/first"); code == 0 {
			t.Errorf("an admin has ended the follower's withdrawal: %s", out)
		}

		forged := daemontest.Must(bob.Daemon.Cluster().ItemStore().Withdrawals(t.Context(), item.Caller))[0]
		var ops []pinset.Op
		for _, op := range daemontest.Must(forged.Records()) {
			ops = append(ops, pinset.Op{Key: op.Key})
		}
		forged.ID, forged.Path = "forged", "third"
		daemontest.Must(bob.Daemon.State().Commit(t.Context(), append(ops, daemontest.Must(forged.Records())...)...))
		time.Sleep(10 * time.Minute)
		wantSame(t, "number of withdrawals", len(withdrawalsAt(t, bob)), 2)

		writeOldFile(t, filepath.Join(dir, "renamed"), "first")
		syncSource(t, alice, "Photos")
		versions := versionsNamed(t, alice, "Photos")
		wantSame(t, "the newest version", treeOf(t, alice, versions[len(versions)-1]), map[string]string{"third": "third"})
	})
}

func TestWithdrawalIsOneRowAndOneQuestion(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 2)
		alice, bob, dir := r.Peers[0], r.Peers[1], filepath.Join(t.TempDir(), "Archive")
		for _, name := range []string{"tax", "a", "b"} {
			mustType(t, alice, "add", "-r", "--wait=pinned:2", writeFiles(t, dir, map[string]string{name: "text of " + name}))
		}
		mustType(t, alice, "add", "-r", writeFiles(t, filepath.Join(t.TempDir(), "Mail"), map[string]string{"attachment": "text of tax"}))
		mustType(t, alice, "withdraw", "Archive/tax", "--yes")

		w := withdrawalsAt(t, alice)[0]
		if len(w.Replaced) != 3 || len(w.Holders) != 2 || len(w.Erased) > 0 || len(w.Others) != 1 || w.Others[0].Path != "attachment" {
			t.Fatalf("the withdrawal is %+v", w)
		}
		wantSame(t, "number of rows in the trash", len((&editedItem{T: t, peer: alice}).trash()), 1)

		mustType(t, alice, "trash", "empty", "--yes", w.Replaced[0].CID.String(), w.Replaced[1].CID.String(), w.Replaced[2].CID.String())
		time.Sleep(time.Minute)
		if f := daemontest.Finding(t, bob, pinset.TrashRequestCode); f == nil || !strings.Contains(f.Title, `"Archive/tax" (about 11 B)`) {
			t.Errorf("the friend's question is %+v", f)
		}

		r.End(bob)
		time.Sleep(10 * time.Minute)
		if w := withdrawalsAt(t, alice)[0]; len(w.Unknown) != 1 {
			t.Errorf("with a member off, the withdrawal is %+v", w)
		}

		// The search in a version that nobody has used to wait for ever.
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		gone := w.Replaced[0].ForCID(daemontest.SimulatedCID(7)).NotReplaced()
		daemontest.Must(alice.Daemon.Cluster().Repin(ctx, []pinset.Pin{gone}))
		mustType(t, alice, "pin", "rm", "--force", gone.CID.String())
		for _, err := range alice.Stream(ctx, history.Restore, history.RestoreQuery{Query: history.Query{Keys: []string{gone.Key()}}}) {
			daemontest.NoError(t, err)
		}
	})
}

// archiveLife is what three members do with one item while they lose and find each other.
type archiveLife struct {
	*testing.T
	*daemontest.Rig
	dice *rand.Rand

	had   map[string]bool // each content that a version has had
	links []string
}

func (l *archiveLife) step(n int) {
	t, p := l.T, l.Peers[l.dice.IntN(3)]
	versions := versionsNamed(t, p, "Archive")
	newest := versions[len(versions)-1]
	if !p.Daemon.Cluster().HasCopy(t.Context(), newest.CID) {
		return
	}
	tree := treeOf(t, p, newest)
	paths := slices.Sorted(maps.Keys(tree))
	path := paths[l.dice.IntN(len(paths))]
	add := func(name, text string) {
		_, code := typeInProcess(t, p, "add", "-r", writeFiles(t, filepath.Join(t.TempDir(), "box"), map[string]string{name: text}), "--to", "Archive")
		l.had[text] = l.had[text] || code == 0
	}

	switch choice := l.dice.IntN(12); {
	case choice < 3:
		add(fmt.Sprint("file ", n), fmt.Sprint("content ", n))
	case choice < 4:
		add(fmt.Sprint("copy ", n), tree[path])
	case choice < 5:
		browse(t, p, http.MethodPost, "/web/items/"+newest.CID.String()+"/move?file="+url.QueryEscape(path), url.Values{"name": {fmt.Sprint("moved ", n)}})
	case choice < 7 && tree[path] != "stays":
		typeInProcess(t, p, "withdraw", "Archive/"+path, "--copies", "--yes") // it fails while a member is missing, and goes on by itself
	case choice < 8:
		typeInProcess(t, p, "pin", "restore", "--all")
		for _, w := range withdrawalsAt(t, p) {
			for _, v := range w.Replaced[:min(len(w.Replaced), 1)] {
				typeInProcess(t, p, "pin", "restore", v.CID.String())
			}
		}
	case choice < 9:
		l.links = append(l.links, share(t, p, newest.CID.String()+"/"+path, false), share(t, p, newest.CID.String(), true)+url.PathEscape(path))
	case choice < 10:
		l.End(p)
		l.Rig.Run(p)
	case choice < 11:
		l.Net.Divide(*p.Host)
	default:
		l.Net.Divide()
	}
	time.Sleep([]time.Duration{time.Second, 3 * time.Minute}[l.dice.IntN(2)])
}

func TestNothingWithdrawnComesBackAndNothingElseGoes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				l := &archiveLife{T: t, Rig: withGateways(t, 3), dice: rand.New(rand.NewPCG(seed, 0)), had: map[string]bool{"stays": true, "one": true, "two": true}}
				alice := l.Peers[0]
				dir := writeFiles(t, filepath.Join(t.TempDir(), "Archive"), map[string]string{"stays": "stays", "one": "one", "box/two": "two"})
				mustType(t, alice, "add", "-r", "--replication", "1..3", "--wait=pinned:3", dir)

				// Dice rarely let somebody copy a file while it is withdrawn elsewhere, so each life begins with that.
				l.Net.Divide(*l.Peers[1].Host)
				mustType(t, l.Peers[1], "add", "-r", writeFiles(t, filepath.Join(t.TempDir(), "apart"), map[string]string{"copy": "one"}), "--to", "Archive")
				typeInProcess(t, alice, "withdraw", "Archive/one", "--yes") // it waits for the member who is cut off
				for n := range 30 {
					l.step(n)
				}
				l.Net.Divide()
				time.Sleep(30 * time.Minute)

				withdrawn := daemontest.Must(alice.Daemon.Cluster().ItemStore().Withdrawals(t.Context(), item.Caller))
				isWithdrawn := func(text string) bool {
					return withdrawn.Has(pinset.Content{Size: uint64(len(text)), Sum: sha256.Sum256([]byte(text))})
				}
				versions := versionsNamed(t, alice, "Archive")
				for _, v := range versions {
					for path, text := range treeOf(t, alice, v) {
						delete(l.had, text)
						if isWithdrawn(text) {
							t.Errorf("version %d has %q as %q", v.VersionNumber(), text, path)
						}
					}
				}
				for text, wasAdded := range l.had {
					if wasAdded && !isWithdrawn(text) {
						t.Errorf("%q is gone", text)
					}
				}

				for _, p := range l.Peers {
					wantSame(t, "versions on another member", sortedKeys(versionsNamed(t, p, "Archive")), sortedKeys(versions))
					for _, link := range l.links {
						if text := served(t, p, link); isWithdrawn(text) {
							t.Errorf("%s gives %q", link, text)
						}
					}
					if p.WarnsOf(t, "withdrawn-stays") {
						t.Errorf("a warning stays: %v", p.Warnings(t))
					}
				}
				t.Log(len(withdrawn), "withdrawals,", len(versions), "versions,", len(l.links), "links")
			})
		})
	}
}

func TestLatestLinkNeverServesWithdrawnContent(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		alice := withGateways(t, 1).Peers[0]
		mustType(t, alice, "add", "-r", writeFiles(t, filepath.Join(t.TempDir(), "Archive"), map[string]string{"tax": "secret", "letter": "letter"}))
		link := share(t, alice, versionsNamed(t, alice, "Archive")[0].CID.String(), true)
		mustType(t, alice, "withdraw", "Archive/tax", "--yes")

		// An older member has pinned a version by its CID, so nobody replaces it.
		mustType(t, alice, "add", "-r", "--private=false", writeFiles(t, filepath.Join(t.TempDir(), "Other"), map[string]string{"renamed": "secret", "letter": "newer"}))
		next := daemontest.Must(alice.Daemon.Cluster().NextVersion(t.Context(), versionsNamed(t, alice, "Archive")[0], versionsNamed(t, alice, "Other")[0].CID))
		next.Owner, next.Notes = next.Item.FurtherOwner(), nil
		_, _, err := alice.Daemon.Cluster().Pin(t.Context(), next)
		daemontest.NoError(t, err)

		time.Sleep(10 * time.Minute)
		late := gateway.ShareRequest{Path: next.CID.String() + "/renamed", Owner: &next.Owner}
		wantSame(t, "what a later link gives", served(t, alice, daemontest.Must(alice.Call(t.Context(), gateway.AddShare, api.BodyOf(late))).Shares[0].Path), "")
		wantSame(t, "what the link gives", []string{served(t, alice, link+"renamed"), served(t, alice, link+"letter")}, []string{"", "letter"})
		alarm := healthtest.Raised(t, "withdrawn-stays", alice.Warnings(t))
		mustType(t, alice, "withdraw", "Archive/tax", "--yes")
		time.Sleep(10 * time.Minute)
		alarm.Ended(alice.Warnings(t))
		wantSame(t, "what the link gives in the end", []string{served(t, alice, link+"renamed"), served(t, alice, link+"letter")}, []string{"", "newer"})
	})
}
