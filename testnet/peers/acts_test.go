//go:build secondtier

package peers_test

import (
	"cmp"
	"fmt"
	"html"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/pinset"
)

func planOf(t *testing.T, p *daemontest.Peer, act items.Act) (items.Plan, error) {
	return p.Call(t.Context(), items.PlanAct, api.BodyOf(act))
}

func carryOut(t *testing.T, p *daemontest.Peer, act items.Act, answer items.Answer) (done []pinset.Pin, err error) {
	act.Answer = answer
	for d, err := range p.Stream(t.Context(), items.DoAct, api.BodyOf(act)) {
		if err != nil {
			return done, err
		}
		done = append(done, d.Pin.Pin)
	}
	return done, nil
}

// doUnasked carries out an act, and answers no question.
func doUnasked(t *testing.T, p *daemontest.Peer, act items.Act) error {
	plan, err := planOf(t, p, act)
	if err == nil {
		_, err = carryOut(t, p, act, plan.Answer)
	}
	return err
}

func removalOf(refs ...items.Ref) items.Act { return items.Act{Action: items.Remove, Items: refs} }

func refOf(v pinset.Pin) items.Ref { return items.Ref{Name: v.CID.String(), Owner: &v.Owner} }

func sortedKeys(pins []pinset.Pin) (keys []string) {
	for _, p := range pins {
		keys = append(keys, p.Key())
	}
	slices.Sort(keys)
	return keys
}

func allPins(t *testing.T, p *daemontest.Peer) (pins []pinset.Pin) {
	for pin, err := range p.Pins(t.Context()) {
		daemontest.NoError(t, err)
		pins = append(pins, pin)
	}
	return pins
}

// followPhotos lets a peer follow a new folder until it has three versions. Only the second one has the file "only".
func followPhotos(t *testing.T, p *daemontest.Peer) (dir string, versions []pinset.Pin) {
	dir = filepath.Join(t.TempDir(), "Photos")
	request := follow.SourceRequest{Source: dir, Keep: 100, Every: follow.Never}
	for _, name := range []string{"first", "only", "third"} {
		if name == "third" {
			request.Folder.Ignore = []string{"only"}
		}
		writeOldFile(t, filepath.Join(dir, name), name)
		p.Follow(t, request)
		time.Sleep(time.Minute)
	}
	return dir, versionsNamed(t, p, "Photos")
}

// destruction is one act in each front end. A field is zero if that one cannot express it.
type destruction struct {
	by      *daemontest.Peer
	command []string
	page    string
	form    url.Values
	request func() error
	plain   pinset.Removal // for DELETE /pins
}

func removeVersion(t *testing.T, by *daemontest.Peer, v pinset.Pin) destruction {
	return destruction{by: by, command: []string{"pin", "rm", v.CID.String(), "--yes"},
		page: "/web/items/" + v.CID.String() + "/remove-version", form: url.Values{"cid": {v.CID.String()}, "owner": {v.Owner}},
		request: func() error { return doUnasked(t, by, removalOf(refOf(v))) }, plain: pinset.Removal{CID: v.CID, Owner: v.Owner, Force: true}}
}

func removeItem(t *testing.T, by *daemontest.Peer, newest pinset.Pin) destruction {
	return destruction{by: by, command: []string{"pin", "rm", newest.Name, "--all-versions", "--force", "--yes"},
		page: "/web/items/remove", form: url.Values{"cid": {newest.CID.String()}},
		request: func() error { return doUnasked(t, by, removalOf(items.Ref{Name: newest.Name, AllVersions: true})) },
		plain:   pinset.Removal{CID: newest.CID, Owner: newest.Owner, AllVersions: true, Force: true}}
}

func TestAllWaysToDestroyRefuseAlike(t *testing.T) {
	t.Parallel()
	type scene struct {
		alice, bob *daemontest.Peer // an admin who follows Photos, and a writer
		photos     []pinset.Pin
	}
	for name, row := range map[string]struct {
		act  func(t *testing.T, s scene) destruction
		want string
	}{
		"a writer removes another member's backup": {func(t *testing.T, s scene) destruction { return removeItem(t, s.bob, s.photos[2]) }, "is a backup of"},
		"a writer removes an old version of it":    {func(t *testing.T, s scene) destruction { return removeVersion(t, s.bob, s.photos[0]) }, "is a backup of"},
		"a writer lets a version of it expire": {func(t *testing.T, s scene) destruction {
			v := s.photos[0]
			return destruction{by: s.bob, command: []string{"pin", "add", v.CID.String(), "--owner", v.Owner, "--expire-in", "1h"}, request: func() error {
				_, err := s.bob.PinWith(t.Context(), v.CID.String(), url.Values{"owner": {v.Owner}, "expire-in": {"1h"}})
				return err
			}}
		}, "is a backup of"},
		"the follower removes a running source's item": {func(t *testing.T, s scene) destruction { return removeItem(t, s.alice, s.photos[2]) }, "would bring it back"},
		"the follower removes its newest version":      {func(t *testing.T, s scene) destruction { return removeVersion(t, s.alice, s.photos[2]) }, "would bring it back"},
		"a version has a file of its own": {func(t *testing.T, s scene) destruction {
			d := removeVersion(t, s.alice, s.photos[1])
			d.plain = pinset.Removal{} // DELETE /pins asks nothing
			return d
		}, `no other version has "only"`},
		"an older version has a file of its own, and its page is open": {func(t *testing.T, s scene) destruction {
			id := s.photos[1].CID.String()
			return destruction{by: s.alice, page: "/web/items/" + id + "/remove", form: url.Values{"cid": {id}, "older": {id}}}
		}, `no other version has "only"`},
		"a program keeps it, too": {func(t *testing.T, s scene) destruction {
			id := addAlbum(t, "Album", daemontest.NamedFiles("1.jpg"), s.alice).String()
			daemontest.Must(s.alice.PinWith(t.Context(), id, url.Values{"owner": {"sailing-club"}}))
			act := items.Act{Action: items.Remove, Items: []items.Ref{{Name: id}}, Everywhere: true}
			return destruction{by: s.alice, page: "/web/items/remove", form: url.Values{"cid": {id}}, request: func() error { return doUnasked(t, s.alice, act) }}
		}, "stays, because sailing-club keeps it too"},
		"the item has gained a version": {func(t *testing.T, s scene) destruction {
			first := addAlbum(t, "Album", daemontest.NamedFiles("1.jpg"), s.alice)
			act := removalOf(items.Ref{Name: "Album", AllVersions: true})
			plan := daemontest.Must(planOf(t, s.alice, act))
			addTo(t, s.alice, first, "", "2.jpg")
			return destruction{by: s.alice, page: "/web/items/remove", form: url.Values{"cid": {first.String()}}, request: func() error {
				_, err := carryOut(t, s.alice, act, plan.Answer)
				return err
			}}
		}, "changed in the meantime"},
		"most items go at once": {func(t *testing.T, s scene) destruction {
			d := destruction{by: s.bob, command: []string{"pin", "rm"}, page: "/web/items/remove", form: url.Values{}}
			var refs []items.Ref
			for i := range 30 {
				old := pinset.Pin{CID: daemontest.SimulatedCID(i), Created: time.Now().Add(-25 * time.Hour)}
				daemontest.Must(s.bob.Daemon.Cluster().Repin(t.Context(), []pinset.Pin{old}))
				id := old.CID.String()
				d.command = append(d.command, id)
				d.form.Add("cid", id)
				refs = append(refs, items.Ref{Name: id})
			}
			d.request = func() error { return doUnasked(t, s.bob, removalOf(refs...)) }
			return d
		}, "many items are removed"},
		"a writer empties the trash": {func(t *testing.T, s scene) destruction {
			return destruction{by: s.bob, command: []string{"trash", "empty", "--yes"}, page: "/web/items/empty", form: url.Values{}, request: func() error {
				_, err := s.bob.Call(t.Context(), history.EmptyTrash, history.EmptyQuery{All: true})
				return err
			}}
		}, "admin"},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := withRealBlocks(t, 2)
				s := scene{alice: r.Peers[0], bob: r.Peers[1]}
				_, s.photos = followPhotos(t, s.alice)
				d := row.act(t, s)
				before := allPins(t, d.by)

				expect := func(way string, isRefused bool, said string) {
					if !isRefused || !strings.Contains(said, row.want) {
						t.Errorf("%s: refused: %t; want %q in %.300s", way, isRefused, row.want, said)
					}
				}
				if d.command != nil {
					said, code := typeInProcess(t, d.by, d.command...)
					expect("the command", code != 0, said)
				}
				if d.page != "" {
					page := browse(t, d.by, http.MethodPost, d.page, d.form)
					expect("the page", page.Code == http.StatusUnprocessableEntity, html.UnescapeString(page.Body.String()))
				}
				if d.request != nil {
					err := d.request()
					expect("the endpoint", err != nil, fmt.Sprint(err))
				}
				if d.plain.CID.Defined() {
					_, err := d.by.Unpin(t.Context(), d.plain)
					expect("DELETE /pins", err != nil, fmt.Sprint(err))
				}

				isSame := func(a, b pinset.Pin) bool { return a.Key() == b.Key() && a.ExpireAt.Equal(b.ExpireAt) }
				if after := allPins(t, d.by); !slices.EqualFunc(before, after, isSame) {
					t.Errorf("the pins have changed from %v to %v", before, after)
				}
			})
		})
	}
}

func TestPlansRaiseTheirQuestions(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 2)
		alice, bob := r.Peers[0], r.Peers[1]
		dir := filepath.Join(t.TempDir(), "Notes")
		for _, text := range []string{"draft", "the final text"} {
			writeOldFile(t, filepath.Join(dir, "plan"), text)
			mustType(t, alice, "add", "-r", "--wait", dir)
		}
		notes := versionsNamed(t, alice, "Notes")
		time.Sleep(time.Minute)

		expect := func(p *daemontest.Peer, act items.Act, want ...string) items.Answer {
			t.Helper()
			plan := daemontest.Must(planOf(t, p, act))
			var got []string
			for _, q := range plan.Questions {
				got = append(got, fmt.Sprint(q.Code, " ", q.ScriptMayPass))
				plan.Yes = append(plan.Yes, q.Code)
			}
			wantSame(t, "questions, and whether a script may pass them", got, want)
			return plan.Answer
		}
		all := removalOf(items.Ref{Name: "Notes", AllVersions: true})
		expect(alice, removalOf(refOf(notes[0])), "own-edits true")
		expect(alice, removalOf(items.Ref{Name: "Notes"}), "all-versions false")
		expect(bob, all, "others-item true")
		unshared := expect(alice, all)

		daemontest.Must(alice.Call(t.Context(), gateway.AddShare, api.BodyOf(gateway.ShareRequest{Path: notes[1].CID.String()})))
		if _, err := carryOut(t, alice, all, unshared); pinset.KindOf(err) != pinset.KindConflict {
			t.Fatalf("with a link that is newer than the plan: %v, want a conflict", err)
		}
		expect(alice, removalOf(refOf(notes[0])), "own-edits true")
		daemontest.Must(carryOut(t, alice, all, expect(alice, all, "link-ends true")))
		expect(alice, items.Act{Action: items.Restore, Items: []items.Ref{{Name: "Notes"}}}, "link-opens true")

		// A script passes these questions.
		mustType(t, alice, "pin", "restore", "Notes")
		time.Sleep(time.Minute)
		mustType(t, bob, "pin", "rm", "Notes", "--version", "1")
		mustType(t, bob, "pin", "rm", "Notes")
	})
}

// editedItem is an item that one member edits, and a model of its trash.
type editedItem struct {
	*testing.T
	dice *rand.Rand
	peer *daemontest.Peer
	rows [][]string // keys of the versions that each act has removed, and that are not back, the latest act last
}

func (l *editedItem) versions() []pinset.Pin {
	return slices.SortedFunc(slices.Values(allPins(l.T, l.peer)), pinset.CompareVersions)
}

// step does something, and notes what that has removed or brought back. It returns the keys of the latter.
func (l *editedItem) step(do func(versions []pinset.Pin)) (back []string) {
	versions := l.versions()
	do(versions)
	before, after := sortedKeys(versions), sortedKeys(l.versions())

	for i := range l.rows {
		l.rows[i] = slices.DeleteFunc(l.rows[i], func(key string) bool { return slices.Contains(after, key) })
	}
	l.rows = append(l.rows, slices.DeleteFunc(slices.Clone(before), func(key string) bool { return slices.Contains(after, key) }))
	l.rows = slices.DeleteFunc(l.rows, func(row []string) bool { return len(row) == 0 })
	return slices.DeleteFunc(after, func(key string) bool { return slices.Contains(before, key) })
}

// trash returns the rows of the peer's trash, as editedItem.rows has them.
func (l *editedItem) trash() (rows [][]string) {
	var all []history.Removed
	for r, err := range l.peer.Stream(l.Context(), history.ListRemoved, history.Query{}) {
		daemontest.NoError(l.T, err)
		all = append(all, r)
	}
	for _, row := range slices.Backward(history.GroupRemoved(all)) {
		var pins []pinset.Pin
		for _, r := range row {
			pins = append(pins, r.Pin)
		}
		rows = append(rows, sortedKeys(pins))
	}
	return rows
}

func (l *editedItem) act(n int) {
	choice := l.dice.IntN(10)
	switch exists := len(l.versions()) > 0; {
	case exists && choice < 4:
		l.step(func(v []pinset.Pin) {
			addTo(l.T, l.peer, v[len(v)-1].CID, "", fmt.Sprint(l.dice.IntN(4)+n/8*4, ".jpg"))
		})
	case exists && choice < 5:
		l.step(func(v []pinset.Pin) { // as the Undo of an edit
			made := url.Values{"cid": {v[len(v)-1].CID.String()}}
			browse(l.T, l.peer, http.MethodPost, "/web/items/"+v[0].CID.String()+"/undo-change", made)
		})
	case exists && choice < 6:
		l.step(func(v []pinset.Pin) {
			mustType(l.T, l.peer, "pin", "rm", "--force", v[l.dice.IntN(len(v))].CID.String(), v[l.dice.IntN(len(v))].CID.String())
		})
	case exists && choice < 7:
		l.step(func(v []pinset.Pin) {
			daemontest.Must(l.peer.Unpin(l.Context(), pinset.Removal{CID: v[l.dice.IntN(len(v))].CID}))
		})
	case exists && choice < 8:
		l.step(func([]pinset.Pin) { mustType(l.T, l.peer, "pin", "rm", "Album", "--all-versions") })
	case len(l.rows) > 0 && choice%2 == 0:
		want := slices.Clone(l.rows[len(l.rows)-1])
		wantSame(l.T, "restored by name", l.step(func([]pinset.Pin) { mustType(l.T, l.peer, "pin", "restore", "Album") }), want)
	case len(l.rows) > 0:
		want := slices.Clone(l.rows[l.dice.IntN(len(l.rows))])
		act := items.Act{Action: items.Restore, Removed: history.RestoreQuery{Query: history.Query{Keys: want}}}
		wantSame(l.T, "restored row", l.step(func([]pinset.Pin) { daemontest.NoError(l.T, doUnasked(l.T, l.peer, act)) }), want)
	}
}

func TestEachRestoreUndoesExactlyOneAct(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				l := &editedItem{T: t, dice: rand.New(rand.NewPCG(seed, 0)), peer: withRealBlocks(t, 1).Peers[0]}
				addAlbum(t, "Album", daemontest.NamedFiles("first.jpg"), l.peer)
				began := time.Now()
				for n := 0; n < 40 && !t.Failed(); n++ {
					l.act(n)
					wantSame(t, "rows of the trash", fmt.Sprint(l.trash()), fmt.Sprint(l.rows))

					numbers := map[uint64]bool{}
					item := append(pinset.GroupItems(l.versions()), pinset.Item{})[0]
					for _, v := range item.Versions {
						numbers[v.Number] = true
					}
					if len(numbers) != len(item.Versions) || len(item.Conflicts) > 0 {
						t.Errorf("step %d: %d versions have the numbers %v, and the conflicts %v", n, len(item.Versions), slices.Sorted(maps.Keys(numbers)), item.Conflicts)
					}
				}
				if took := time.Since(began); took > time.Second {
					t.Errorf("the acts took %s of virtual time, so a clock could tell them apart", took)
				}
			})
		})
	}
}

// A scan after the removal of a backup brings back only the newest version. The alarm used to end with that,
// and the others left the trash a week later.
func TestNewVersionDoesNotEndTheAlarmAboutARemoval(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(t *testing.T, bob *daemontest.Peer, versions []pinset.Pin){
		"a member with an older version removes them one by one": func(t *testing.T, bob *daemontest.Peer, versions []pinset.Pin) {
			for _, v := range versions {
				daemontest.Must(bob.Daemon.State().Commit(t.Context(), pinset.Op{Key: v.Key()}))
				time.Sleep(time.Second)
			}
		},
		"an admin stops the source, and removes its item": func(t *testing.T, bob *daemontest.Peer, _ []pinset.Pin) {
			mustType(t, bob, "follow", "rm", "Photos", "--unpin")
		},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := withRealBlocks(t, 2)
				bob, alice := r.Peers[0], r.Peers[1]
				dir, versions := followPhotos(t, alice)
				for i := range 10 { // so that one item is no large part
					bob.AddNamed(t, fmt.Sprint("film ", i), strings.Repeat(fmt.Sprint(i), 10_000))
				}

				remove(t, bob, versions)
				time.Sleep(time.Minute)
				alice.Follow(t, follow.SourceRequest{Source: dir})
				time.Sleep(time.Minute)
				if daemontest.Finding(t, alice, history.MassRemovalCode) == nil {
					t.Fatal("after the next scan, no alarm says that the history is in the trash")
				}

				mustType(t, alice, "pin", "restore", "Photos")
				time.Sleep(time.Minute)
				var numbers []int
				for _, v := range versionsNamed(t, alice, "Photos") {
					numbers = append(numbers, v.VersionNumber())
				}
				wantSame(t, "versions", numbers, []int{1, 2, 4})
				if f := daemontest.Finding(t, alice, history.MassRemovalCode); f != nil {
					t.Errorf("after the restore: %v", f)
				}
			})
		})
	}
}

func TestOlderVersionsCountIfTheirWholeItemWasRemoved(t *testing.T) {
	t.Parallel()
	for _, isMarked := range []bool{true, false} {
		daemontest.Simulated(t, func(t *testing.T) {
			r := withRealBlocks(t, 2)
			alice, bob := r.Peers[0], r.Peers[1]
			newest := addTo(t, alice, addAlbum(t, "Album", daemontest.NamedFiles("1.jpg"), alice), "", "2.jpg")
			time.Sleep(time.Minute)

			if isMarked {
				mustType(t, bob, "pin", "rm", "Album", "--all-versions")
			}
			for _, v := range slices.SortedFunc(slices.Values(allPins(t, bob)), pinset.CompareVersions) {
				daemontest.Must(bob.Unpin(t.Context(), pinset.Removal{CID: v.CID, AllVersions: true}))
				time.Sleep(time.Second)
			}
			time.Sleep(time.Minute)
			mustType(t, alice, "pin", "restore", newest.String())
			time.Sleep(time.Minute)
			if daemontest.Finding(t, alice, history.MassRemovalCode) == nil {
				t.Errorf("with a mark: %t; the first version is still removed, but the alarm has ended", isMarked)
			}
		})
	}
}

func TestFollowedItemCanBeRenamed(t *testing.T) {
	t.Parallel()
	for name, rename := range map[string]func(t *testing.T, p *daemontest.Peer, dir string, newest pinset.Pin){
		"pin add": func(t *testing.T, p *daemontest.Peer, _ string, _ pinset.Pin) {
			mustType(t, p, "pin", "add", "Photos", "--name", "Pictures")
		},
		"follow add": func(t *testing.T, p *daemontest.Peer, dir string, _ pinset.Pin) {
			p.Follow(t, follow.SourceRequest{Source: dir, Name: "Pictures"})
		},
		"the page": func(t *testing.T, p *daemontest.Peer, _ string, newest pinset.Pin) {
			browse(t, p, http.MethodPost, "/web/items/"+newest.CID.String(), url.Values{"name": {"Pictures"}, "was.name": {"Photos"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				alice := withRealBlocks(t, 1).Peers[0]
				dir, before := followPhotos(t, alice)
				link := gateway.ShareRequest{Path: before[2].CID.String(), Latest: true}
				daemontest.Must(alice.Call(t.Context(), gateway.AddShare, api.BodyOf(link)))
				mustType(t, alice, "pin", "rm", "Photos", "--version", "1")

				rename(t, alice, dir, before[2])
				writeOldFile(t, filepath.Join(dir, "fourth"), "fourth")
				mustType(t, alice, "follow", "sync", "Pictures")
				mustType(t, alice, "pin", "restore", "Pictures")

				var got []string
				for _, v := range slices.SortedFunc(slices.Values(allPins(t, alice)), pinset.CompareVersions) {
					got = append(got, fmt.Sprint(v.Name, " ", v.VersionNumber(), " ", v.ID() == before[0].ID()))
				}
				wantSame(t, "pins", got, []string{"Pictures 1 true", "Pictures 2 true", "Pictures 3 true", "Pictures 4 true"})
				sources := daemontest.Must(alice.Get(t.Context(), follow.List))
				if len(sources) != 1 || cmp.Or(sources[0].Item, sources[0].Name) != "Pictures" {
					t.Errorf("sources = %+v, want one", sources)
				}
				if links := daemontest.Must(alice.Get(t.Context(), gateway.ListShares)).Shares; len(links) != 1 || links[0].Unpinned {
					t.Errorf("links = %+v, want one that works", links)
				}
			})
		})
	}
}

// The other folder used to become a version of the renamed item, and so appeared behind its link.
func TestStoppedSourceGoesByTheNameOfItsItem(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		alice := withRealBlocks(t, 1).Peers[0]
		dir, _ := followPhotos(t, alice)
		mustType(t, alice, "pin", "add", "Photos", "--name", "Pictures")
		mustType(t, alice, "follow", "rm", "Pictures")

		other := filepath.Join(t.TempDir(), "Photos")
		writeOldFile(t, filepath.Join(other, "secret"), "secret")
		if _, err := alice.Call(t.Context(), follow.Add, api.BodyOf(follow.SourceRequest{Source: other})); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("following another folder under the first name: %v, want a conflict", err)
		}

		writeOldFile(t, filepath.Join(dir, "fourth"), "fourth")
		alice.Follow(t, follow.SourceRequest{Source: dir, Name: "Pictures"})
		if all := pinset.GroupItems(allPins(t, alice)); len(all) != 1 || len(all[0].Versions) != 4 || all[0].Name != "Pictures" {
			t.Errorf("items = %+v, want Pictures with four versions", all)
		}
	})
}
