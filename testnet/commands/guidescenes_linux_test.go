//go:build secondtier

package commands

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// scenes provide what a document takes for granted, such as a friend or a CID. The commands
// that a scene leaves run after it. For a document without a scene, Alice's peer runs.
var scenes = map[string]func(*reader){
	"README": func(r *reader) {
		r.alice.env = slices.DeleteFunc(r.alice.env, func(v string) bool { return v == "PINFOLD_NAME=alice" }) // it would name all peers of the testnet
		r.before("pinfold join")
		r.at = r.bob
		r.through("pinfold up")
		r.bob.await("pinfold status holiday")
		r.through("pinfold status")
		r.withKubo()
		r.onThreeHosts()
		r.alice.run("pinfold config set name alice")
		r.bob.await("pinfold peers | grep alice")
		r.at = r.bob
	},
	"shared-secret":     (*reader).replaceHosts,
	"computer-has-died": (*reader).replaceComputers,
	"mirrors": func(r *reader) {
		r.alice.up()
		r.alice.add("holiday")
		r.bobJoins()
		r.at = r.bob
	},
	"install":      func(*reader) {},
	"keep-running": func(*reader) {},
	"invite-a-friend": func(r *reader) {
		r.alice.up()
		r.before("pinfold join")
		r.at = r.bob
		r.through("pinfold up")
		r.at = r.alice
		r.let("a3f9ab", r.find(`\b[0-9a-f]{6,}\b`, r.through("pinfold invite ls")))
	},
	"add-and-pin": func(r *reader) {
		r.alice.startKubo()
		r.alice.run("pinfold up --kubo")
		r.alice.run("pinfold policy set replication=1")
		r.let("OLD", r.alice.add("scans"))
		r.let("NEW", r.alice.run("ipfs add -Qr --pin=false letters"))
		r.let("CID", r.alice.run("ipfs add -Qr --pin=false films"))
		r.before("pinfold get")
		r.let("CID", r.alice.add("holiday"))
		r.alice.run("rm -r holiday")
		r.before("pinfold pin add --adopt")
		r.let("CID", r.alice.run("ipfs add -Qr Photos"))
	},
	"versions": func(r *reader) {
		r.alice.up()
		r.alice.run("mkdir -p Photos/2019 Photos/private && echo old > Photos/2019/a.jpg && echo tax > Photos/private/tax.pdf")
		r.alice.add("Photos")
		r.alice.run("rm Photos/2019/a.jpg && echo new > Photos/dog.jpg")
		r.before("pinfold add -r Photos --name")
		r.alice.run("rm -r Photos/private && echo new > Photos/bird.jpg") // another item would be refused the withdrawn file
		r.next()
		r.alice.run("echo new > Photos/fish.jpg")
		r.through("pinfold pin rm Pictures --version 1")
		for range 4 { // with several versions, the last command needs a terminal
			r.alice.run("pinfold pin rm Pictures --force --version $(pinfold pin versions Pictures | awk 'NR == 1 { print $1 }')")
		}
	},
	"follow-a-folder": func(r *reader) {
		r.alice.startKubo()
		r.alice.run("ipfs files cp /ipfs/$(ipfs add -Qr holiday) /site")
		r.alice.run("pinfold up --kubo")
		r.before("pinfold get")
		r.alice.run("mkdir elsewhere")
		r.let("pinfold get", "cd elsewhere; pinfold get")
		r.through("pinfold follow rm")
		r.alice.run("pinfold follow add ~/Photos")
	},
	"private-files": func(r *reader) {
		r.alice.up()
		r.alice.run("pinfold invite")
		r.bob.run("pinfold join --give 100MB")
		r.bob.up()
		r.alice.run("pinfold key print > sheet.txt; echo mine > notes.txt")
		r.let("key print --confirm", "key print --confirm < sheet.txt")
		r.before("pinfold follow add ~/letters --readers")
		r.alice.await("pinfold peers | grep 'bob.*online'")
		r.through("pinfold follow add ~/letters --readers")
		r.bob.await("rm -rf got; pinfold get letters -o got && diff -r got ../alice/letters")
		r.bob.await("pinfold status Notes | grep 'bob.* pinned'")
		r.through("pinfold key add")
		r.through("pinfold follow add")
		r.bob.stopPeer()
		r.let("OLD-DISK", "../bob/.pinfold")
		r.through("pinfold get --all")
		r.alice.run("diff -r rescued/letters letters && cmp rescued/notes.txt notes.txt")
	},
	"follow-a-name": func(r *reader) {
		r.alice.startKubo(kubotest.Set("Routing.Type", "dht"))
		site := "--allow-offline " + r.alice.run("ipfs add -Qr holiday") // this Kubo is alone in its network
		r.let("CID", site)
		r.let("docs.example.org", r.alice.run("ipfs name publish -Q "+site)) // there is no DNS here
		r.alice.run("pinfold up --kubo")
	},
	"follow-a-node": func(r *reader) {
		r.alice.run("ip address add 192.0.2.7/32 dev lo")
		r.alice.startKubo(kubotest.Set("Addresses.API", []string{"/ip4/127.0.0.1/tcp/5001", "/ip4/192.0.2.7/tcp/5001"}))
		r.alice.run("ipfs add -Qr holiday")
		r.alice.run("pinfold up --kubo")
		r.let("NAME", "nas")
		r.before("pinfold get")
		r.alice.run("ipfs files cp /ipfs/$(ipfs add -Qr letters) /letters")
		r.alice.run("pinfold follow add node:/ip4/192.0.2.7/tcp/5001 --name nas --files")
		r.next()
		r.alice.run("ipfs files rm -r /letters") // as on a new Kubo
		r.next()
		r.alice.run("ipfs files stat /letters/1.txt")
	},
	"several-clusters": func(r *reader) {
		r.bob.run(`pinfold init --cluster "Alice's cluster"`)
		r.bob.up()
		r.bob.run("pinfold invite")
		r.alice.up()
		r.alice.add("holiday")
		r.before("pinfold --cluster family leave")
		r.alice.run("pinfold pin rm scans")
	},
	"check-copies": func(r *reader) {
		r.alice.up()
		r.alice.run("pinfold add -r --split films")
	},
	"share-links": func(r *reader) {
		r.alice.up()
		r.alice.add("holiday")
	},
	"who-can-fetch": func(r *reader) {
		r.alice.up()
		r.let("CID", r.alice.add("holiday"))
	},
	"cluster-as-one-node": func(r *reader) {
		r.alice.up()
		r.let("CID", r.alice.add("holiday"))
		r.through("pinfold config set")
		r.alice.await("pinfold id | grep home.example.org")
		r.let("/dns4/home.example.org/tcp/4012/p2p/12D3Koo…", "/ip4/127.0.0.1"+r.find(`/tcp/4012/p2p/\w+`, r.alice.run("pinfold id --wide")))
		r.at = r.bob
		kubo := r.bob.startKubo()
		r.through("ipfs swarm peering add")
		kubo.Run("swarm", "connect", r.replace[1]) // Kubo itself connects only after several seconds
	},
	"disk-and-traffic": func(r *reader) {
		r.alice.up()
		r.alice.run("mkdir kubo && touch kubo/datastore_spec")
		r.let("/srv/ipfs", r.alice.home+"/kubo")
		r.before("pinfold config set ipfs.node embedded")
		r.at = r.bob // for a first start
		r.bob.run("mkdir disk")
		r.let("/media/you/DISK", r.bob.home+"/disk")
	},
	"list-and-restore": func(r *reader) {
		r.alice.up()
		r.bobJoins()
		films, scans := r.alice.add("films"), r.alice.add("scans")
		r.alice.add("holiday")
		r.alice.run("pinfold pin rm films scans")
		r.let("CID", films)
		r.let("CID CID", films+" "+scans)
		r.through("pinfold pin restore --since")
		r.alice.await("pinfold pin add holiday --wait pinned")
		r.bob.run("pinfold pin rm holiday")
		r.alice.await("pinfold trash | grep holiday")
		r.before("pinfold pin restore --by bob")
		r.bob.await("pinfold pin rm scans")
		r.alice.await("pinfold pin ls --removed | grep scans")
	},
	"kubo-clients": func(r *reader) {
		r.alice.startKubo()
		r.alice.run("pinfold up --kubo")
		films := r.alice.run("ipfs add -Qr --pin=false films")
		r.alice.run("ipfs dag export " + films + " > FILE.car")
		r.let("CID", films)
	},
	"pinning-service": func(r *reader) {
		r.alice.startKubo()
		r.alice.run("pinfold up --kubo")
		r.alice.run("pinfold policy set replication=1")
		r.let("CID", r.alice.run("ipfs add -Qr holiday"))
		token := r.find(`pinfold-token-[\w-]+`, r.through("pinfold token add"))
		r.let("pinfold-token-…", token)
	},
	"open-in-place": func(r *reader) {
		r.alice.up()
		r.alice.add("Photos")
		r.let("TOKEN", r.find(`pinfold-token-[\w-]+`, r.through("pinfold token add")))
	},
	"monitoring": func(r *reader) {
		r.alice.up()
		r.alice.add("holiday")
	},
}

// threePeers runs the script in the guide to shared secrets beside a Kubo, and again without the command ipfs.
func (r *reader) threePeers() {
	tiertest.Program(r.t, "openssl")
	tiertest.Program(r.t, "curl")
	r.before("(")
	script := r.left[0]
	r.left = r.left[1:]

	dave := r.newComputer(filepath.Dir(r.alice.home), "dave")
	dave.startKubo()
	for _, prefix := range []string{"", "ipfs() { false; }\n"} {
		out := dave.run(prefix + script)
		if n := len(regexp.MustCompile(`(?m)^(Qm|baf)\w+$`).FindAllString(out, -1)); n != 3*2 {
			r.t.Errorf("the peers list %d pins together, want 6", n)
		}
	}
}

// withKubo runs the README's commands for a computer that has a Kubo with a pin. Alice's peer has
// the usual ports, so this one must find others.
func (r *reader) withKubo() {
	r.at = r.newComputer(filepath.Dir(r.alice.home), "carol")
	r.at.startKubo()
	r.at.run("ipfs add -Qr holiday")
	r.through("pinfold up")
	r.find(`Kubo has 1 pin(?s:.*)follow add node`, r.at.run("pinfold status"))
	r.through("pinfold follow add node")
	r.at.stopPeer()
}

// onThreeHosts runs the README's command for a shared secret on three new computers.
func (r *reader) onThreeHosts() {
	r.before("PINFOLD_SECRET=")
	command := strings.NewReplacer("=SECRET", "="+testnettest.NewSecret(), "host1,host2,host3", "localhost:7000,localhost:7001,localhost:7002").Replace(r.left[0])
	r.left = r.left[1:]

	var hosts []*computer
	for i := range 3 {
		hosts = append(hosts, r.newHost(i))
		hosts[i].stopPeer = hosts[i].start("env "+command, "pinfold is starting")
	}
	hosts[0].await("pinfold status | grep '3 online'")
	for _, h := range hosts {
		h.stopPeer()
	}
}

// withSecret runs the commands for a shared secret on three new computers, and stays at the first.
func (r *reader) withSecret() []*computer {
	r.let("=SECRET", "="+r.through("openssl rand"))
	r.let("=SEED", "="+testnettest.NewSecret())
	r.let("peer0,peer1", "localhost:7000,localhost:7001")
	r.let(",peer2", ",localhost:7002")
	r.let(",peer3", ",localhost:7003")

	commands := r.left
	hosts := make([]*computer, 3)
	for i := 2; i >= 0; i-- {
		hosts[i] = r.newHost(i)
		r.at = hosts[i]
		r.left = commands
		r.let("=HOST", fmt.Sprint("=peer", i))
		r.before("pinfold up")
		if i > 0 {
			r.at.stopPeer = r.at.start(r.left[0], "waiting for")
		}
	}

	r.next()
	r.at.await("pinfold peers | grep '3 members'")
	return hosts
}

func (r *reader) newHost(i int) *computer {
	c := r.newComputer(filepath.Dir(r.alice.home), fmt.Sprint("peer", i))
	c.env = append(c.env, fmt.Sprint("PINFOLD_NETWORK_LISTEN=/ip4/127.0.0.1/tcp/", 7000+i), "PINFOLD_IPFS_NODE=embedded")
	return c
}

// replaceHosts runs the recipes of the guide to shared secrets.
func (r *reader) replaceHosts() {
	hosts := r.withSecret()
	r.threePeers()
	steward := hosts[0]
	settles := func(members int) {
		steward.await(fmt.Sprintf("pinfold peers | grep '%d members' && pinfold health && pinfold status | grep 'Everything is all right'", members))
	}
	loseVolume := func(c *computer) {
		c.stopPeer()
		c.run("rm -r .pinfold")
	}
	steward.add("holiday")
	steward.await(`pinfold --json status holiday | grep '"copies":3'`)

	// A lost volume, with a seed and without one.
	r.before("pinfold up")
	loseVolume(steward)
	r.through("pinfold status")
	settles(3)

	loseVolume(hosts[2])
	hosts[2].run("export PINFOLD_KEY_SEED=")
	hosts[2].up()
	steward.await("pinfold --json health | grep 'peers replace'")
	r.through("pinfold peers replace")
	settles(3)

	// More hosts, and fewer.
	r.at = r.newHost(3)
	r.at.env = slices.Concat(steward.env, r.at.env)
	r.through("pinfold up")
	settles(4)
	r.before("pinfold leave")
	r.at.await("pinfold status | grep 'can leave'")
	r.next()
	settles(3)

	// A leaked secret.
	r.at = steward
	r.let("=NEXT", "="+testnettest.NewSecret())
	r.find(`closes the shared\s+secret`, r.through("pinfold peers evict"))
	commands := r.left
	for _, c := range slices.Backward(hosts[:2]) {
		r.at = c
		r.left = commands
		r.through("pinfold up")
	}
	r.find("secret is open", r.through("pinfold cluster secret rotate"))
	steward.run("pinfold cat holiday/readme.txt")
}

// anotherComputer returns one like Bob's, whose user is called name. With "", nobody has chosen a name.
func (r *reader) anotherComputer(home, name string) *computer {
	c := r.newComputer(filepath.Dir(r.alice.home), home)
	c.env = slices.DeleteFunc(slices.Concat(r.bob.env, c.env), func(v string) bool { return strings.HasPrefix(v, "PINFOLD_NAME=") })
	if name != "" {
		c.env = append(c.env, "PINFOLD_NAME="+name)
	}
	return c
}

// replaceComputers lets the computer of the founder die twice. Then keys are stolen.
func (r *reader) replaceComputers() {
	for _, c := range []*computer{r.alice, r.bob} {
		c.run("export PINFOLD_NETWORK_HEARTBEAT=3s") // so that a death is noticed soon
	}
	r.alice.up()
	r.bobJoins()
	carol := r.anotherComputer("carol", "carol")
	r.alice.run("pinfold invite")
	carol.run("pinfold join")
	carol.up()
	r.alice.run("mv holiday Pictures && pinfold follow add Pictures")
	for _, c := range []*computer{r.bob, carol} {
		c.await(`pinfold --json status Pictures | grep '"copies":3' && ! pinfold peers | grep guest`)
	}
	dies := func(c *computer) {
		c.stopPeer()
		r.bob.await("pinfold health | grep 'alice is offline'")
	}
	dies(r.alice)

	second := r.anotherComputer("second", "")
	second.up()
	r.at = r.bob
	r.through("pinfold invite --replace")
	r.at = second
	r.through("pinfold follow add")
	second.run("diff -r Pictures ../alice/Pictures")

	r.at = carol
	carol.await("pinfold health | grep 'alice has a new computer'")
	r.through("pinfold peers replace")

	// The second time, she has saved her key.
	r.let("/media/stick", r.alice.home)
	r.at = second
	r.through("pinfold key save")
	dies(second)
	r.bob.run("pinfold invite")
	third := r.anotherComputer("third", "")
	r.at = third
	r.through("pinfold up")
	third.await("pinfold steward | grep 'alice (this computer)'")
	dies(third)

	r.at = r.bob
	r.let("claim --yes", "claim --yes --old writer")
	r.through("pinfold steward claim")
	r.at = carol
	carol.await("pinfold health | grep 'bob wants to replace'")
	r.through("pinfold steward accept")

	r.let("2d", "1s") // all of this has happened today
	r.at = r.bob
	r.through("pinfold peers evict")
	r.at = carol
	r.through("pinfold steward claim")
	r.at = r.bob
}
