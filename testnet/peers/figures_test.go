//go:build secondtier && unix

package peers_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/pinset"
)

// A plan is made while one member has paused, and so lacks some items. Then it is carried out.
func TestPlanAgreesWithWhatHappens(t *testing.T) {
	t.Parallel()
	changes := [][2]string{{"leave:p2", "peers evict --yes --force p2"}, {"drain:p2", "drain p2"}, {"replication=3", "policy set --yes replication=3"}}
	for seed := range 3 * len(changes) {
		change := changes[seed%len(changes)]
		t.Run(fmt.Sprint(change[0], " ", seed), func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) {
				dice := rand.New(rand.NewPCG(uint64(seed), 148))
				r := withRealBlocks(t, 0)
				for range 4 {
					r.Join(map[string]string{"give": fmt.Sprint(1+dice.IntN(4), "GB"), "tracker.grace": "1m"})
				}
				r.SetPolicy("replication", "2")
				ann, cleo := sitsAt(t, r.Peers[0]), sitsAt(t, r.Peers[2])

				var items []cid.Cid
				for i := range 16 {
					if i == 8 {
						time.Sleep(10 * time.Minute)
						daemontest.NoError(t, cleo.Pause(t.Context(), 24*time.Hour))
					}
					items = append(items, ann.AddNamed(t, fmt.Sprint("item ", i), string(daemontest.Noise(byte(i), 1+dice.IntN(5000)))))
				}
				time.Sleep(10 * time.Minute)

				before := copiesOn(t, r, items)
				predicted := daemontest.Must(ann.Call(t.Context(), plan.Get, plan.Query{If: []string{change[0]}}))
				ann.types(change[1])
				daemontest.NoError(t, cleo.Resume(t.Context()))
				time.Sleep(time.Hour)

				after := copiesOn(t, r, items)
				for _, m := range predicted.Members {
					if m.Before.Copies != before[m.Name] || m.Note != plan.NoteLeaves && m.After.Copies != after[m.Name] {
						t.Errorf("%s had %d copies and has %d, but the plan says %d and %d", m.Name, before[m.Name], after[m.Name], m.Before.Copies, m.After.Copies)
					}
				}
				if (predicted.OneCopy > 0) != (change[0] == "leave:p2") {
					t.Errorf("%d items would have one copy", predicted.OneCopy)
				}
				if !strings.Contains(fmt.Sprint(predicted.Warnings), "p3 has paused") {
					t.Errorf("the warnings are %q", predicted.Warnings)
				}
			})
		})
	}
}

func copiesOn(t *testing.T, r *daemontest.Rig, items []cid.Cid) map[string]uint64 {
	counts := map[string]uint64{}
	for i, p := range r.Peers {
		for _, k := range items {
			if _, err := p.Node.PinOf(t.Context(), k); err == nil {
				counts[fmt.Sprint("p", i+1)]++
			}
		}
	}
	return counts
}

func TestEveryViewCountsItemsAsStatusDoes(t *testing.T) {
	t.Parallel()
	for _, members := range []int{1, 2} {
		daemontest.Simulated(t, func(t *testing.T) {
			ann := sitsAt(t, withRealBlocks(t, members).Peers[0])
			for version := range 3 {
				ann.write("Papers/large", strings.Repeat("x", 100_000))
				ann.write(fmt.Sprint("Papers/", version), "new")
				ann.types("add -r ~/Papers")
			}

			ann.types("status", map[int]string{1: "of 1 item", 2: "Your item "}[members])
			ann.types("audit", "1 item,")
			if n := daemontest.Must(ann.Get(t.Context(), api.ListClusters))[0].Pins; n != 1 {
				t.Errorf("the list of clusters has %d items", n)
			}
			if page := browse(t, ann.Peer, http.MethodGet, "/web/items", nil).Body.String(); !strings.Contains(page, "1 to 1 of 1") {
				t.Errorf("with %d members, the page lists versions:\n%s", members, page)
			}

			said := ann.types("audit report --json")
			var doc audit.SignedReceipt
			daemontest.NoError(t, json.Unmarshal([]byte(said), &doc))
			report := doc.Claims.Report
			if holds := report.Holds(report.Members[0]); report.Count() != 1 || holds < 100_000 || holds > 110_000 {
				t.Errorf("the report has %d items, and a member holds %d bytes", report.Count(), holds)
			}

			for range 2 { // also as a report that does not mark its older versions
				if check := daemontest.Must(audit.Verify(doc, nil, ann.ID(t))); !check.Valid {
					t.Errorf("the report is not valid: %q", check.Faults)
				}
				doc.Format = audit.ReportFormat
				for i := range report.Items {
					report.Items[i].Older = false
				}
			}
		})
	}
}

func TestEndOfADrainIsShown(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, cleo friend) {
		ann.write("will", "to Bob")
		ann.types("add ~/will")
		cleo.types("drain")
		time.Sleep(5 * time.Minute)

		ann.types("status", "drained")
		ann.types("peers", "drained")
		page := browse(t, ann.Peer, http.MethodGet, "/web/members?do=remove&member="+cleo.ID(t).String(), nil).Body.String()
		if !strings.Contains(page, "Drained") || strings.Contains(page, "drain this member") {
			t.Errorf("the page is:\n%s", page)
		}
	})
}

func TestDrainIsNotOverWhileCopiesAreNeeded(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 2)
		ann, bob := sitsAt(t, r.Peers[0]), sitsAt(t, r.Peers[1])
		r.SetPolicy("replication", "1")
		daemontest.NoError(t, bob.Pause(t.Context(), 24*time.Hour)) // before there is anything to fetch
		for version := range 3 {
			ann.write("Papers/large", string(daemontest.Noise(1, 1_000_000)))
			ann.write(fmt.Sprint("Papers/", version), "new")
			ann.types("add -r ~/Papers")
		}
		time.Sleep(time.Minute)

		ann.types("drain", "(1 MB)") // the versions share nearly all of their data
		for _, wait := range []time.Duration{0, time.Second, time.Minute} {
			time.Sleep(wait)
			if said := ann.types("peers") + bob.types("peers"); strings.Contains(said, "drained") {
				t.Errorf("after %s: %s", wait, said)
			}
		}
	})
}

func TestTypedTextIsUnderstood(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, _ friend) {
		ann.write("Films/Summer [1080p].mkv", "sun")
		ann.types("add -r ~/Films")
		films := ann.newest("Films").CID.String()
		ann.types("find [1080p].MKV", "Summer")

		ann.write("art.csv", "Nr.;Titel;Künstler;CID\r1;Hafen;Ada;"+films+"\r")
		mustType(t, ann.Peer, "list", "add", "our art", ann.home+"/art.csv")
		ann.types("list show our-art", "Hafen")
		ann.types("list add our-art ~/art.csv --name-field Künstler", "1 has a new name")
		ann.write("more", daemontest.SimulatedCID(1).String())
		ann.types("list add our-art ~/more")
		ann.types("plan", "2 items")
		ann.types("plan --if replication=9", "0 items → 2 items", "Films", "(1 of unknown size)")
		ann.types("audit", "2 items,")
		var doc audit.SignedReceipt
		said := ann.types("audit report --json")
		daemontest.NoError(t, json.Unmarshal([]byte(said), &doc))
		if n := doc.Claims.Report.Count(); n != 2 || !daemontest.Must(audit.Verify(doc, nil, ann.ID(t))).Valid {
			t.Errorf("the audit report has %d items, or is not valid", n)
		}
		report := browse(t, ann.Peer, http.MethodGet, "/web/lists/report?list=our-art", nil).Body.String()
		if size := ann.newest("Films").Size; !strings.Contains(report, fmt.Sprintf(",Ada,safe,3,%d,", size)) || size == 0 {
			t.Errorf("the report is:\n%s", report)
		}

		browse(t, ann.Peer, http.MethodPost, "/web/computer/settings", url.Values{"household": {"Old Mill"}})
		ann.types("peers", "old-mill")
	})
}

var problemText = regexp.MustCompile(`(?s)role="alert".*?</(p|div)>`)

func TestPageHasItsOwnWords(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, _ friend) {
		ann.write("Films/one", "sun")
		ann.types("add -r ~/Films")
		item := "/web/items/" + ann.newest("Films").CID.String()
		gone := "/web/items/" + daemontest.SimulatedCID(1).String()

		pages := map[string]string{}
		for _, path := range []string{item + "?file=two", item + "/changes", gone, gone + "/changes", "/web/plan?does=give&size=0&who=" + bob.ID(t).String(), "/web/plan?who=copies&copies=x"} {
			pages[path] = browse(t, ann.Peer, http.MethodGet, path, nil).Body.String()
		}
		pages["follow"] = browse(t, ann.Peer, http.MethodPost, "/web/follow", url.Values{"form": {"follow"}, "folder": {ann.home + "/none"}}).Body.String()
		pages["address"] = browse(t, ann.Peer, http.MethodPost, "/web/add", url.Values{"form": {"address"}, "address": {ann.newest("Films").CID.String() + "/two"}}).Body.String()
		for key, value := range map[string]string{"notify.webhook": "ntfy", "give": "0.000001", "traffic.day": "1 B", "traffic.month": "1 B", "traffic.schedule": "soon"} {
			form := url.Values{"form": {"lend"}, key: {value}}
			pages[key] = problemText.FindString(browse(t, ann.Peer, http.MethodPost, "/web/computer/settings", form).Body.String())
			if pages[key] == "" {
				t.Errorf("%s takes %q", key, value)
			}
		}
		for path, page := range pages {
			for _, foreign := range []string{"--if", "resolve /", "stat /", "path /ipfs", "is not pinned", "no link named", "pin versions", "webhook:", "setting &#34;", "traffic."} {
				if at := strings.Index(strings.ToLower(page), foreign); at >= 0 {
					t.Errorf("%s says: %.200s", path, page[at:])
				}
			}
		}
	})
}

func TestOnlyACancelledUploadLeavesNoPlaceholder(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, _ friend) {
		placeholder := pinset.Pin{CID: pinset.PlaceholderCID("film"), Name: "film", Split: true, By: ann.Daemon.Members().AsAdder(), Created: time.Now(), ExpireAt: time.Now().Add(time.Hour)}
		daemontest.Must(ann.Daemon.State().Commit(t.Context(), pinset.Op{Key: placeholder.Key(), Value: daemontest.Must(placeholder.Encode())}))
		time.Sleep(time.Minute)

		for _, took := range []string{"10s", "3m"} {
			browse(t, ann.Peer, http.MethodPost, "/web/add/cancel", url.Values{"name": {"film"}, "took": {took}})
			if said := ann.types("pin ls"); strings.Contains(said, "unfinished") != (took == "10s") {
				t.Errorf("after an upload of %s: %s", took, said)
			}
		}
	})
}

func TestHealthyFounderHasFewNotes(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, _ friend) {
		ann.write("will", "to Bob")
		ann.types("add ~/will")
		if said := ann.types("health", "key-not-saved"); strings.Count(said, "info:") > 2 {
			t.Errorf("health says: %s", said)
		}

		for typed, meant := range map[string]string{"versions will": "pin versions will", "rm will": "pin rm will", "rename will Will": "pin add NAME --name NEW", "diff will": "pin diff will", "restore will": "pin restore will", "search will": "find will"} {
			ann.types("! "+typed, meant)
		}
		ann.types("trash accept --yes")
		ann.types("cluster secret rotate --yes")
	})
}

func TestPlanKeepsToTheSpaceOfASmallMember(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 2)
		r.Join(map[string]string{"give": "5MB"})
		r.SetPolicy("replication", "2")
		ann := sitsAt(t, r.Peers[0])
		var items []cid.Cid
		for i := range 8 {
			items = append(items, ann.AddNamed(t, fmt.Sprint("item ", i), string(daemontest.Noise(byte(i), 1_500_000))))
		}
		time.Sleep(10 * time.Minute)

		predicted := daemontest.Must(ann.Call(t.Context(), plan.Get, plan.Query{If: []string{"leave:p2"}}))
		ann.types("peers evict --yes --force p2")
		time.Sleep(time.Hour)

		small, has := predicted.Members[2], copiesOn(t, r, items)["p3"]
		if small.After.Copies != has || predicted.NoRoom/1_500_000 != 8-has {
			t.Errorf("p3 has %d copies, but the plan says %d, and that %d bytes fit nowhere", has, small.After.Copies, predicted.NoRoom)
		}
	})
}
