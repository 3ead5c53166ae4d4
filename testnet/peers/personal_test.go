//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// reach says which items that persons have added a request may change.
type reach int

const (
	noItem    reach = iota
	ownItems        // those of the member that gets the request
	ownNamed        // those of them that have the request's name
	namedItem       // those with the request's name
	onlyItem        // the one item, if the CID has no other pin
)

// requestsForOneFile all mean the same bytes.
var requestsForOneFile = []struct {
	via     frontEnd
	request string
	reach   reach
}{
	{viaCommand, "add {path} --name {item}", ownNamed},
	{viaCommand, "add {path} --name {item} --priority high", ownNamed},
	{viaCommand, "pin add {item} --expire-in 30d", namedItem},
	{viaCommand, "pin rm {item}", namedItem},
	{viaCommand, "pin add {cid}", noItem},
	{viaCommand, "pin add {cid} --expire-in 1d", ownItems},
	{viaCommand, "pin add {cid} --name {item} --priority low", ownItems},
	{viaCommand, "pin add {car}", noItem},
	{viaCommand, "pin rm {cid}", onlyItem},

	{viaGo, "Add", ownNamed},
	{viaGo, "Pin", ownItems},
	{viaGo, "Unpin", ownItems},

	{viaProxy, "POST /add?pin-name={item} {file}", noItem},
	{viaProxy, "POST /dag/import {car}", noItem},
	{viaProxy, "POST /pin/add?arg={cid}&name={item}", noItem},
	{viaProxy, "POST /pin/update?arg={cid}&arg={old}", noItem},
	{viaProxy, "POST /pin/update?arg={old}&arg={cid}", noItem},
	{viaProxy, "POST /pin/rm?arg={cid}", noItem},

	{viaCluster, "POST /add?name={item}&expire-in=24h {file}", noItem},
	{viaCluster, "POST /pins/{cid}?name={item}&expire-in=24h&replication=1", noItem},
	{viaCluster, "POST /pins/{old}?pin-update={cid}", noItem},
	{viaCluster, "POST /pins/{cid}?pin-update={old}", noItem},
	{viaCluster, "DELETE /pins/{cid}", noItem},

	{viaService, `POST /pins {"cid":"{cid}","name":"{item}"}`, noItem},
	{viaService, `POST /pins/{cid} {"cid":"{old}","name":"{item}"}`, noItem},
	{viaService, "DELETE /pins/{cid}", noItem},
}

// personalItems describes all versions of the items that persons have added, and returns the number of the file's pins.
func (s *pinScene) personalItems() (texts map[pinset.ItemID]string, names map[pinset.ItemID]string, pins int) {
	texts = map[pinset.ItemID]string{}
	names = map[pinset.ItemID]string{}
	var all []pinset.Pin
	for p, err := range s.p1.Pins(s.t.Context()) {
		all = append(all, daemontest.Must(p, err))
	}

	for _, it := range pinset.GroupItems(all) {
		if it.Versions[0].IsPersonal() {
			names[it.Key.ID] = it.Name
			for _, p := range it.Versions {
				texts[it.Key.ID] += fmt.Sprintln(p.CID, p.Owner, p.Name, p.Replication, p.Priority, p.ExpireAt, p.ReplacedBy())
			}
		}
		if pinset.V1(it.Versions[0].CID) == pinset.V1(s.item) || len(it.Versions) > 1 {
			pins++
		}
	}
	return texts, names, pins
}

func (s *pinScene) askAboutFile(via frontEnd, request, name string) string {
	s.file = merkledag.NewRawNode(contentOf(viaGo)) // {file} has the raw data
	if strings.Contains(request, "{car}") {
		s.file = fileOf(viaGo)
	}
	if via != viaGo {
		return s.ask(via, strings.ReplaceAll(request, "{item}", name))
	}

	var err error
	switch c := s.p1.Public(s.t); request {
	case "Add":
		_, err = c.Add(s.t.Context(), bytes.NewReader(contentOf(viaGo)), client.Options{Name: name, Copies: 2})
	case "Pin":
		err = c.Pin(s.t.Context(), s.item, client.Options{ExpireIn: 48 * time.Hour})
	default:
		err = c.Unpin(s.t.Context(), client.Pin{CID: s.item})
	}
	return fmt.Sprint(err)
}

func TestNoRequestChangesAnItemThatItDoesNotName(t *testing.T) {
	t.Parallel()
	for seed := range tiertest.Seeds[uint64](1, tiertest.Pick[uint64](t, 6, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				s := newPinScene(t, daemontest.New(t, 0, nil), pinCase{members: twoFriends})
				s.useDataOf(viaGo)
				s.useFile()
				path := filepath.Join(t.TempDir(), "file")
				daemontest.NoError(t, os.WriteFile(path, contentOf(viaGo), 0o600))
				tokens := []string{s.token, s.tokenOf(s.Peers[1], "")}

				adders := map[pinset.ItemID]int{}
				var story strings.Builder
				for step := range 60 {
					member := random.IntN(2)
					name := []string{"photo", "scan", "will"}[random.IntN(3)]
					r := requestsForOneFile[random.IntN(len(requestsForOneFile))]
					if step == 0 {
						r = requestsForOneFile[0]
					}

					s.p1, s.token = s.Peers[member], tokens[member]
					before, names, pins := s.personalItems()
					answer := s.askAboutFile(r.via, strings.ReplaceAll(r.request, "{path}", path), name)
					fmt.Fprintf(&story, "p%d, %s, %s: %s: %s\n", member+1, name, r.via, r.request, answer)
					s.pass(2 * time.Second)
					awaitAgreement(s.Rig)

					after, _, _ := s.personalItems()
					for id, text := range before {
						isOwn := adders[id] == member
						mayChange := map[reach]bool{ownItems: isOwn, ownNamed: isOwn && names[id] == name, namedItem: names[id] == name, onlyItem: pins == 1}
						if after[id] != text && !mayChange[r.reach] {
							t.Fatalf("%sthe item of p%d was\n%sand is now\n%s", &story, adders[id]+1, text, after[id])
						}
					}
					for id := range after {
						if _, isKnown := adders[id]; !isKnown {
							adders[id] = member
						}
					}
				}
				if len(adders) < 2 {
					t.Errorf("%sonly %d items were added", &story, len(adders))
				}
			})
		})
	}
}

func TestClientsShareOnePinBesideAPersonsItem(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		s := newPinScene(t, daemontest.New(t, 0, nil), pinCase{members: twoFriends})
		s.useDataOf(viaGo)
		s.useFile()
		tokens := []string{s.token, s.tokenOf(s.Peers[1], "")}

		for _, step := range []struct {
			member        int
			via           frontEnd
			request, want string
			pins          int
		}{
			{0, viaGo, "Add", "<nil>", 1},
			{1, viaProxy, "POST /add {file}", "yes", 2},
			{0, viaCluster, "POST /pins/{cid}?name=again", "yes", 2},
			{0, viaProxy, "POST /pin/rm?arg={cid}", "yes", 1},
			{1, viaProxy, "POST /pin/rm?arg={cid}", "pinfold pin rm", 1},
			{1, viaCluster, "DELETE /pins/{cid}", "pinfold pin rm", 1},
			{1, viaGo, "Unpin", "a member has added it", 1},
			{0, viaGo, "Unpin", "<nil>", 0},
		} {
			s.p1, s.token = s.Peers[step.member], tokens[step.member]
			answer := s.askAboutFile(step.via, step.request, "photo")
			awaitAgreement(s.Rig)
			if _, _, pins := s.personalItems(); !strings.Contains(answer, step.want) || pins != step.pins {
				t.Fatalf("%s leaves %d pins, and answers %q; want %d and %q", step.request, pins, answer, step.pins, step.want)
			}
		}
	})
}
