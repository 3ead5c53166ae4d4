//go:build secondtier

package peers_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// frontEnd is a way in which a client reaches pinfold.
type frontEnd string

const (
	viaREST    frontEnd = "REST"
	viaCluster frontEnd = "ipfs-cluster"
	viaProxy   frontEnd = "proxy"
	viaService frontEnd = "Pinning Service"
	viaCommand frontEnd = "command"
	viaGo      frontEnd = "Go"
)

var frontEnds = []frontEnd{viaREST, viaCluster, viaProxy, viaService, viaCommand, viaGo}

// wish has the request with which each front end asks for the same thing, or says why it cannot.
type wish map[frontEnd]string

const (
	cannot      = "cannot: "
	neverWaits  = cannot + "clients of ipfs-cluster poll the status, and send no request that waits"
	takesNoData = cannot + "the specification has no uploads"
)

var (
	pinAtOnce = wish{
		viaREST:    "POST /pins/{cid}?merge=true&mode=recursive",
		viaCluster: "POST /pins/{cid}",
		viaProxy:   "POST /pin/add?arg={cid}&pinfold-wait=accepted",
		viaService: `POST /pins {"cid":"{cid}"}`,
		viaCommand: "pin add {cid}",
		viaGo:      "Pin",
	}
	pinNamed = wish{
		viaREST:    "POST /pins/{cid}?merge=true&name={name}",
		viaCluster: "POST /pins/{cid}?name={name}",
		viaProxy:   "POST /pin/add?arg={cid}&name={name}",
		viaService: `POST /pins {"cid":"{cid}","name":"{name}"}`,
		viaCommand: "pin add {cid} --name {name}",
		viaGo:      "PinNamed",
	}
	pinDirect = wish{
		viaREST:    "POST /pins/{cid}?merge=true&mode=direct",
		viaCluster: "POST /pins/{cid}?mode=direct",
		viaProxy:   "POST /pin/add?arg={cid}&recursive=false",
		viaService: cannot + "all its pins are recursive",
		viaCommand: "pin add {cid} --direct",
		viaGo:      cannot + "all its pins are recursive",
	}
	pinOneCopy = wish{
		viaREST:    "POST /pins/{cid}?merge=true&lookup=true&wait=pinned:1&wait-timeout=1m",
		viaCluster: neverWaits,
		viaProxy:   "POST /pin/add?arg={cid}&pinfold-wait=one&timeout=1m",
		viaService: cannot + "it says pinned only at the minimum, and takes no paths",
		viaCommand: "pin add {cid} --wait pinned:1 --wait-timeout 1m",
		viaGo:      cannot + "it waits only for the minimum, and takes no paths",
	}
	pinStrict = wish{
		viaREST:    "POST /pins/{cid}?merge=true&wait=pinned&wait-timeout=1m",
		viaCluster: neverWaits,
		viaProxy:   "POST /pin/add?arg={cid}&pinfold-wait=min&timeout=1m",
		viaService: `POLL /pins {"cid":"{cid}"}`,
		viaCommand: "pin add {cid} --wait --wait-timeout 1m",
		viaGo:      "Pin Wait",
	}
	pinSloppy = wish{ // pinfold's own clients wait like this only for an update
		viaREST:    pinUpdate[viaREST],
		viaCluster: neverWaits,
		viaProxy:   "POST /pin/add?arg={cid}&timeout=1m",
		viaService: cannot + "its clients delete their data after pinned, so it is always strict",
		viaCommand: pinUpdate[viaCommand],
		viaGo:      cannot + "only its uploads wait like this",
	}
	pinUpdate = wish{
		viaREST:    "POST /pins/{cid}?merge=true&pin-update={old}&unpin=true&wait-timeout=1m",
		viaCluster: "POST /pins/{cid}?pin-update={old}",
		viaProxy:   "POST /pin/update?arg={old}&arg={cid}&timeout=1m",
		viaService: `POLL /pins/{request} {"cid":"{cid}","name":"{name}"}`,
		viaCommand: "pin update {old} {cid} --wait-timeout 1m",
		viaGo:      cannot + "it makes no versions",
	}
	unpinOld = wish{
		viaREST:    "DELETE /pins/{old}",
		viaCluster: "DELETE /pins/{old}",
		viaProxy:   "POST /pin/rm?arg={old}",
		viaService: "DELETE /pins/{request}",
		viaCommand: "pin rm {old}",
		viaGo:      "UnpinOld",
	}
	addOneFile = wish{
		viaREST:    "POST /add?cid-version=1 {file}",
		viaCluster: "POST /add?cid-version=1 {file}",
		viaProxy:   "POST /add?cid-version=1 {file}",
		viaService: takesNoData,
		viaCommand: "add --cid-version 1 {file}",
		viaGo:      "Add",
	}
	addStrict = wish{
		viaREST:    "POST /add?cid-version=1&wait=pinned&wait-timeout=1m {file}",
		viaCluster: neverWaits,
		viaProxy:   "POST /add?cid-version=1&pinfold-wait=min&timeout=1m {file}",
		viaService: takesNoData,
		viaCommand: "add --cid-version 1 {file} --wait --wait-timeout 1m",
		viaGo:      "Add Wait",
	}
	addSloppy = wish{
		viaREST:    "POST /add?cid-version=1&wait=sloppy&wait-timeout=1m {file}",
		viaCluster: neverWaits,
		viaProxy:   cannot + "its clients choose a number of copies",
		viaService: takesNoData,
		viaCommand: cannot + "it waits for the minimum, or not at all",
		viaGo:      "Add",
	}
	importCAR = wish{
		viaREST:    "POST /add?format=car {car}",
		viaCluster: "POST /add?format=car {car}",
		viaProxy:   "POST /dag/import {car}",
		viaService: takesNoData,
		viaCommand: "pin add {car}",
		viaGo:      cannot + "it takes no CAR files",
	}
)

// pinCase is a row of the table. Its outcome is the answer, and then what `then` sees. The answer is "yes",
// "fails: TEXT", or "waits: TEXT" if the client has given up after a minute.
type pinCase struct {
	name    string
	members []pinMember     // p1, which gets the request, and its friends; nil for p1 alone
	copies  string          // the policy; "" for the default
	prefix  string          // of the names that the client's token may change
	once    func(*pinScene) // what happens to the cluster, which the front ends share
	given   func(*pinScene) // what happens to the item of each front end
	ask     wish
	then    func(*pinScene) string
	want    string // regular expression for the whole outcome
	except  map[frontEnd]differs
}

// differs is the cell of a protocol that must have another outcome.
type differs struct{ want, why string }

// Members. Copies go to those that lend most.
var (
	holder     = pinMember{give: "1000TB"}
	fullHolder = pinMember{give: "1000TB", node: ipfsclienttest.Config{Disk: itemBytes / 2}}
	slowHolder = pinMember{give: "1000TB", node: ipfsclienttest.Config{Speed: itemBytes / 20}} // its hours stop only a fetch that takes time
	spare      = pinMember{give: "1GB"}

	twoFriends = []pinMember{holder, holder}
)

func ownersPinCases() []pinCase {
	cases := []pinCase{
		{name: "an upload", ask: addOneFile},
		{name: "an import", ask: importCAR},
		{name: "a wait for one copy", ask: pinOneCopy},
		{name: "a wait for the minimum", ask: pinStrict},
		{name: "a sloppy wait", ask: pinSloppy, given: (*pinScene).pinOld},
		{name: "a wait for a path to it", ask: pinOneCopy, given: (*pinScene).useFolder},
		{name: "a pin that does not wait", ask: pinAtOnce,
			then: func(s *pinScene) string { s.pass(time.Second); return s.ownerUnpins() },
			except: map[frontEnd]differs{
				viaREST:    {"yes; .*", "the answer says only that the pin is saved"},
				viaCluster: {"yes; .*", "likewise"},
				viaCommand: {"yes; .*", "likewise"},
				viaGo:      {"yes; .*", "likewise"},
			}},
	}
	for i, c := range cases {
		cases[i].name = "the owner's file survives her unpin after " + c.name
		cases[i].members, cases[i].copies = twoFriends, "1..2"
		cases[i].once, cases[i].given = (*pinScene).friendIsOff, inTurn((*pinScene).ownerPins, c.given)
		cases[i].want = "yes; the file stays"
		if c.then == nil {
			cases[i].then = (*pinScene).ownerUnpins
		}
	}
	return cases
}

func absentFriendCases() (cases []pinCase) {
	for _, friend := range []struct {
		is, why string
		member  pinMember
		once    func(*pinScene)
	}{
		{"is off", "offline", holder, (*pinScene).friendIsOff},
		{"has paused", "paused", holder, (*pinScene).friendPauses},
		{"is outside his hours", `\d\d:\d\d`, slowHolder, (*pinScene).friendIsOutsideHours},
		{"has used up his traffic", "used up", holder, (*pinScene).friendUsesUpTraffic},
	} {
		for _, members := range [][]pinMember{{holder, friend.member}, {holder, friend.member, spare}} {
			sloppy, strict := "yes; held by p1", "waits: .*p2.*"+friend.why+".*; held by p1"
			if len(members) == 3 && friend.why == "offline" { // only then is there a stand-in
				sloppy, strict = "yes; held by p1 p3", "yes; held by p1 p3"
			}
			upload := sloppy + "( p2)?(, later .*)?" // a small file can pass outside the friend's hours
			name := fmt.Sprintf("one of %d members %s", len(members), friend.is)
			cases = append(cases,
				pinCase{name: name + ", and a wait is sloppy", members: members, copies: "2",
					once: friend.once, given: (*pinScene).pinOld, ask: pinSloppy, then: (*pinScene).holders, want: sloppy},
				pinCase{name: name + ", and a wait is strict", members: members, copies: "2",
					once: friend.once, ask: pinStrict, then: (*pinScene).holders, want: strict},
				pinCase{name: name + ", and an upload's wait is sloppy", members: members, copies: "2",
					once: friend.once, given: (*pinScene).useFile, ask: addSloppy, then: (*pinScene).holders, want: upload})
		}
	}
	return cases
}

var pinCases = []pinCase{{
	name: "a wait ends when the item is removed", members: twoFriends, copies: "2",
	once: (*pinScene).friendIsOff, given: (*pinScene).removeSoon, ask: pinStrict,
	want: "fails: .*the item was removed.*",
}, {
	name: "an upload's wait ends when the item is removed", members: twoFriends, copies: "2",
	once: (*pinScene).friendIsOff, given: inTurn((*pinScene).useFile, (*pinScene).removeSoon), ask: addStrict,
	want: "fails: .*the item was removed.*",
}, {
	name: "a wait fails at once if the policy asks for more copies than there are members", copies: "2",
	ask: pinStrict, then: (*pinScene).stored,
	want:   "fails: .*needs 2 copies, but only 1 member.*; recursive",
	except: map[frontEnd]differs{viaService: {"yes; recursive", "its clients would poll for ever"}},
}, {
	name:  "a wait fails at once if the item asks for more copies than there are members",
	given: pinnedWith("replication=2"), ask: pinStrict,
	want:   "fails: .*needs 2 copies, but only 1 member.*",
	except: map[frontEnd]differs{viaService: {"yes", "its clients would poll for ever"}},
}, {
	name: "a wait with the default policy ends with a lone member's copy",
	ask:  pinStrict,
	want: "yes",
}, {
	name: "a wait ends when no member has space", members: []pinMember{fullHolder, fullHolder}, copies: "2",
	ask: pinStrict, then: (*pinScene).stored,
	want: "fails: .*p1: .*disk.*p2: .*disk.*; recursive",
}, {
	name: "a wait goes on when the holder is full and a stand-in takes the data", members: []pinMember{spare, fullHolder}, copies: "1",
	ask: pinStrict, then: (*pinScene).holders,
	want: "(yes|waits: .*); .*held by p1", // a stand-in can take a minute to begin
}, {
	name: "a request that does not wait is answered while the node hangs",
	once: (*pinScene).nodeHangs, ask: pinAtOnce, then: (*pinScene).stored,
	want: "yes; recursive",
}, {
	name: "a direct pin is made",
	ask:  pinDirect, then: (*pinScene).stored,
	want: "yes; direct",
}, {
	name:  "a direct pin becomes recursive",
	given: pinnedWith("mode=direct"), ask: pinAtOnce, then: (*pinScene).stored,
	want: "yes; recursive",
}, {
	name:  "a recursive pin does not become direct",
	given: pinnedWith(""), ask: pinDirect, then: (*pinScene).stored,
	want: "fails: .*recursive.*; recursive",
}, {
	name:  "a repeated pin keeps its options",
	given: pinnedWith("name=first&priority=high&meta-colour=red"), ask: pinAtOnce, then: (*pinScene).stored,
	want:   "yes; recursive name=first priority=high colour=red",
	except: map[frontEnd]differs{viaCluster: {"yes; recursive name=first priority=high", "ipfs-cluster replaces the options that it knows"}},
}, {
	name:  "a repeated pin takes a new name",
	given: pinnedWith("name=first"), ask: pinNamed, then: (*pinScene).stored,
	want: "yes; recursive name=ann/new",
	except: map[frontEnd]differs{
		viaService: {"yes; recursive name=first", "the name belongs to the request, and a pin can have several of those"},
		viaCommand: {"yes; recursive name=first", "a CID with another name is a second item"},
	},
}, {
	name:  "a repeated pin keeps its expiry",
	given: pinnedWith("expire-in=1h"), ask: pinAtOnce, then: (*pinScene).stored,
	want: "yes; recursive expires",
	except: map[frontEnd]differs{
		viaCluster: {"yes; recursive", "ipfs-cluster replaces the options that it knows"},
		viaService: {"yes; recursive", "a request lasts until its client deletes it"},
	},
}, {
	name:  "a pin keeps nothing of one that has expired",
	given: inTurn(pinnedWith("name=first&priority=high&expire-in=1s"), (*pinScene).awaitExpiry), ask: pinAtOnce, then: (*pinScene).stored,
	want: "yes; recursive",
}, {
	name:  "a new version inherits the options, and replaces the old one",
	given: oldPinnedWith("name=first&priority=high&meta-colour=red"), ask: pinUpdate, then: (*pinScene).versions,
	want: "yes; recursive name=first priority=high colour=red; the old one is gone",
	except: map[frontEnd]differs{
		viaCluster: {"yes; recursive name=first priority=high colour=red; the old one stays", "ipfs-cluster does not unpin in an update"},
		viaService: {"yes; recursive name=ann/new priority=high; the old one is gone", "a request inherits nothing that its client can see"},
	},
}, {
	name: "a new version drops a named holder that was evicted", copies: "1..2",
	given: (*pinScene).evictHolderOfOld, ask: pinUpdate, then: (*pinScene).stored,
	want: `yes; recursive name=ann/new`,
}, {
	name: "a token pins a name with its prefix", prefix: "ann/",
	ask: pinNamed, then: (*pinScene).stored,
	want: "yes; recursive name=ann/new",
}, {
	name: "a token pins no other name", prefix: "bob/",
	ask: pinNamed, then: (*pinScene).stored,
	want: "fails: .*name starts with.*; no pin",
}, {
	name: "a token uploads nothing without its prefix", prefix: "bob/",
	given: (*pinScene).useFile, ask: addOneFile, then: (*pinScene).stored,
	want: "fails: .*name starts with.*; no pin",
}, {
	name: "a token takes over no pin with another name", prefix: "ann/",
	given: pinnedWith("name=bob/his"), ask: pinNamed, then: (*pinScene).stored,
	want:   "fails: .*name starts with.*; recursive name=bob/his",
	except: map[frontEnd]differs{viaCommand: {"yes; recursive name=bob/his", "a CID with another name is a second item"}},
}, {
	name: "a token replaces no pin with another name", prefix: "ann/",
	given: oldPinnedWith("name=bob/his"), ask: pinUpdate, then: (*pinScene).stored,
	want: "fails: .*name starts with.*; no pin",
}, {
	name: "a token removes no pin with another name", prefix: "ann/",
	given: oldPinnedWith("name=bob/his"), ask: unpinOld,
	want: "fails: .*name starts with.*",
}}

// No upload or wait may say "stored" while only the owner's pin holds the data, because her `pin rm` would lose
// it.
func TestEveryFrontEndTreatsAPinAlike(t *testing.T) {
	t.Parallel()
	for _, c := range slices.Concat(ownersPinCases(), absentFriendCases(), pinCases) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()

			// A peer in virtual time has only its socket, where each client is pinfold's own and needs no token.
			var simulated, overTCP []frontEnd
			for _, via := range frontEnds {
				switch {
				case strings.HasPrefix(c.ask[via], cannot):
					t.Log(via, c.ask[via])
				case via == viaCluster || c.prefix != "":
					overTCP = append(overTCP, via)
				default:
					simulated = append(simulated, via)
				}
			}

			if len(simulated) > 0 {
				daemontest.Simulated(t, func(t *testing.T) { c.check(t, daemontest.New(t, 0, nil), simulated) })
			}
			if len(overTCP) > 0 {
				c.check(t, daemontest.NewOverTCP(t, 0, nil), overTCP)
			}
		})
	}
}

func (c pinCase) check(t *testing.T, r *daemontest.Rig, through []frontEnd) {
	s := newPinScene(t, r, c)
	inTurn(c.once)(s)
	for _, via := range through {
		s.useDataOf(via)
		inTurn(c.given)(s)
		got := s.ask(via, c.ask[via])
		if c.then != nil {
			got += "; " + c.then(s)
		}

		want := cmp.Or(c.except[via].want, c.want)
		if !regexp.MustCompile("(?s)^" + want + "$").MatchString(got) {
			t.Errorf("%s: %s\n got: %s\nwant: %s %s", via, c.ask[via], got, want, c.except[via].why)
		}
	}
}
