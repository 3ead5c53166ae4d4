//go:build secondtier

package peers_test

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// restartWith restarts a peer with other settings.
func restartWith(r *daemontest.Rig, p *daemontest.Peer, set map[string]string) {
	r.End(p)
	if err := p.Dir.SaveConfig(daemontest.Must(p.Dir.LoadConfig(set))); err != nil {
		r.T.Fatal(err)
	}
	r.Run(p)
}

func lend(t *testing.T, p *daemontest.Peer, size string) {
	daemontest.Must(p.Set(t.Context(), map[string]string{"give": size}))
}

func TestAlarmEndsWhenAFriendJoins(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		alice := r.Peers[0]
		daemontest.PinAll(t, alice, 1, 0, 1)
		for range 2 { // as the founder, and as the last one
			alarm := healthtest.Await(t, "only-member", healthOf(t, alice.Client))
			friend := r.Join(nil)
			alarm.AwaitEnd(healthOf(t, alice.Client))

			daemontest.NoError(t, alice.RemovePeer(t.Context(), friend.ID(t)))
			r.End(friend)
			r.Peers = r.Peers[:1]
		}
	})
}

func TestAlarmsEndWhenTheOthersAreBack(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		alice, bob, carol := r.Peers[0], r.Peers[1], r.Peers[2]
		r.PinAt(alice, 1, bob.ID(t))
		r.Holders(1, bob.ID(t))
		time.Sleep(time.Minute) // until bob has reported the copy
		r.End(bob)
		offline := healthtest.Await(t, "no-copy-online", healthOf(t, alice.Client))
		r.End(carol)
		cutOff := healthtest.Await(t, "cut-off", healthOf(t, alice.Client))

		r.Run(bob)
		cutOff.AwaitEnd(healthOf(t, alice.Client))
		offline.AwaitEnd(healthOf(t, alice.Client))
	})
}

func TestAlarmsEndWhenTheDiskWorksAgain(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		alice, bob := r.Peers[0], r.Peers[1]
		r.HeldBy(alice.AddNamed(t, "letter", "dear bob"), alice.ID(t), bob.ID(t))
		node := bob.Node.(*ipfsclienttest.Fake)
		node.FailDisk()
		own := healthtest.Await(t, "disk-away", healthOf(t, bob.Client))
		others := healthtest.Await(t, "member-disk-away", healthOf(t, alice.Client))
		copies := healthtest.Await(t, "copies-missing", healthOf(t, alice.Client))

		node.RestoreDisk()
		own.AwaitEnd(healthOf(t, bob.Client))
		others.AwaitEnd(healthOf(t, alice.Client))
		copies.AwaitEnd(healthOf(t, alice.Client))
	})
}

func TestAlarmsEndWhenAMemberLendsMore(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 40, Bytes: 10e6}, true }
		alice, mirror := r.Join(nil), r.Join(map[string]string{"give": "25MB"})
		daemontest.NoError(t, mirror.Do(t.Context(), members.AddMirror, members.Mirrored{Of: "p1"}))
		for i := range 5 {
			r.PinAt(alice, i, alice.ID(t))
		}
		time.Sleep(15 * time.Minute)
		full := healthtest.Raised(t, "mirror-full", mirror.Warnings(t))
		if full.Count != 3 {
			t.Errorf("the mirror lacks %d items, want 3", full.Count)
		}
		if found := alice.Warnings(t); len(found) > 0 {
			t.Errorf("alice has asked for no mirror, but sees %+v", found)
		}

		lend(t, mirror, "1GB")
		full.AwaitEnd(healthOf(t, mirror.Client))

		lend(t, alice, "20MB")
		exceeded := healthtest.Await(t, "quota-exceeded", healthOf(t, alice.Client))
		lend(t, alice, "1GB")
		exceeded.AwaitEnd(healthOf(t, alice.Client))
	})
}

func TestAlarmEndsWhenTheVersionsAreMerged(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		alice, bob := r.Join(nil), r.Join(nil)
		folder := files.NewMapDirectory(map[string]files.Node{"album": daemontest.NamedFiles("a")})
		added := collect(t, alice.Add(t.Context(), folder, url.Values{"name": {"album"}}))
		album := cid.MustParse(*added[len(added)-1].CID)
		r.HeldBy(album, alice.ID(t), bob.ID(t))

		alice.Daemon.Network().Cut(bob.ID(t))
		bob.Daemon.Network().Cut(alice.ID(t))
		daemontest.Must(alice.AddToFolder(t.Context(), api.FolderAdd{CID: album}, daemontest.NamedFiles("b")))
		daemontest.Must(bob.Call(t.Context(), folders.RemoveFromFolder, folders.RemoveQuery{CID: album, Path: "a"}))
		alice.Daemon.Network().Heal()
		bob.Daemon.Network().Heal()
		alarm := healthtest.Await(t, "version-conflict", healthOf(t, alice.Client))

		time.Sleep(time.Minute)
		daemontest.Must(alice.Call(t.Context(), folders.MergeVersion, folders.MergeQuery{CID: album}))
		alarm.AwaitEnd(healthOf(t, alice.Client))
	})
}

func TestAlarmEndsWhenTheDataOfASplitPinTurnsUp(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		alice := r.Join(nil)
		stranger := r.World.Node()
		root := collect(t, stranger.Add(t.Context(), daemontest.NamedFiles("film"), pinset.AddOptions{}, "film"))[0].CID
		stranger.Stop()
		daemontest.Must(alice.PinWith(t.Context(), root.String(), url.Values{"split": {"true"}}))
		time.Sleep(10 * time.Minute)
		alarm := healthtest.Await(t, "split-failed", healthOf(t, alice.Client))

		stranger.Start()
		time.Sleep(15 * time.Minute) // the pause before a retry grows
		alarm.AwaitEnd(healthOf(t, alice.Client))
	})
}

func TestAlarmAboutAVoidChangeEndsAfterAnHour(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		steward, former := r.Peers[0], r.Peers[1]
		appoint(t, r, former)
		steward.Daemon.Network().Cut(former.ID(t))
		former.Daemon.Network().Cut(steward.ID(t))
		daemontest.NoError(t, steward.Do(t.Context(), rights.SetRole, rights.RoleChange{ID: former.ID(t), Role: "writer"}))
		daemontest.Must(former.Call(t.Context(), rights.SetPolicy, api.BodyOf(map[string]string{"replication": "4"})))
		steward.Daemon.Network().Heal()
		former.Daemon.Network().Heal()
		alarm := healthtest.Await(t, "change-void", healthOf(t, steward.Client))

		time.Sleep(time.Hour)
		alarm.AwaitEnd(healthOf(t, steward.Client))
	})
}

func TestAlarmsEndWhenTheClusterCanBeAnIPFSNode(t *testing.T) {
	t.Parallel()
	other := daemontest.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer other.Close()
	r := daemontest.NewOverTCP(t, 1, map[string]string{"node.listen": fmt.Sprint("/ip4/127.0.0.1/tcp/", other.Addr().(*net.TCPAddr).Port)})
	p := r.Peers[0]
	private := healthtest.Await(t, "node-not-public", healthOf(t, p.Client))
	r.SetPolicy("public", "true")
	private.AwaitEnd(healthOf(t, p.Client))

	port := healthtest.Await(t, "node-port", healthOf(t, p.Client))
	restartWith(r, p, map[string]string{"node.listen": daemontest.AnyPort})
	p.AwaitNode(t, 1)
	port.AwaitEnd(healthOf(t, p.Client))
}

func TestAlarmEndsWhenAnIsolatedClusterOffersNoIPFSNode(t *testing.T) {
	t.Parallel()
	r := &daemontest.Rig{T: t}
	p := r.Prepare(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "10MB"})
	o := p.Options()
	o.Isolated = true
	daemontest.Must(daemon.Init(t.Context(), o, "family"))
	r.Start(p)
	restartWith(r, p, map[string]string{"node.listen": daemontest.AnyPort})
	alarm := healthtest.Await(t, "node-not-public", healthOf(t, p.Client))

	restartWith(r, p, map[string]string{"node.listen": ""})
	alarm.AwaitEnd(healthOf(t, p.Client))
}

func TestAlarmsEndWhenTheSecretIsOpened(t *testing.T) {
	t.Parallel()
	port := testnettest.FreePort(t)
	r := daemontest.NewOverTCP(t, 1, map[string]string{"network.listen": "/ip4/127.0.0.1/tcp/" + port})
	set := map[string]string{"secret": testnettest.NewSecret(), "peers": "127.0.0.1:" + port}
	admin, host := r.Peers[0], r.Prepare(set)
	restartWith(r, admin, set)
	unopened := healthtest.Await(t, "secret-not-open", healthOf(t, admin.Client))

	var joined *daemon.Daemon
	opened := make(chan error, 1)
	go func() {
		var err error
		joined, err = daemon.New(t.Context(), host.Options())
		opened <- err
	}()
	waiting := healthtest.Await(t, "no-cluster-yet", healthOf(t, host.Client))

	daemontest.Must(admin.Get(t.Context(), rights.RotateSecret))
	unopened.AwaitEnd(healthOf(t, admin.Client))
	daemontest.NoError(t, <-opened)
	host.Runs(joined)
	waiting.AwaitEnd(healthOf(t, host.Client))
}

func TestAlarmEndsWhenTheGuestOfAClosedSecretIsConfirmed(t *testing.T) {
	r, hosts := newHostRig(t)
	admin := hosts[0]
	unaware := hosts[1]
	evicted := hosts[2].ID(t)
	r.End(hosts[2])
	r.End(unaware)
	daemontest.NoError(t, admin.RemovePeer(t.Context(), evicted))
	r.End(admin)

	r.Start(unaware)
	r.set["peers"] = r.addrs[1]
	guest := r.emptyHost(3, "guest")
	r.Start(guest)
	daemontest.AwaitMembers(t, unaware, 4)
	r.Start(admin)
	alarm := healthtest.Await(t, "closed-secret-used", healthOf(t, admin.Client))

	daemontest.Must(admin.Daemon.Rights().Roles.Change(t.Context(), rights.Change{Action: rights.Confirm, Member: guest.ID(t)}))
	alarm.AwaitEnd(healthOf(t, admin.Client))
}

func TestOnlyACommandThroughTheSocketMutesAMassRemoval(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 2, map[string]string{"api.listen": "127.0.0.1:0"})
	alice, bob := r.Peers[0], r.Peers[1]
	base, _, _ := strings.Cut(daemontest.Must(alice.LoginLinks(t.Context()))[0], "/web/")
	token := restclient.New(base, daemontest.Must(alice.AddToken(t.Context(), api.Token{Scopes: []string{"admin"}}, "")).Text)
	defer token.Close()
	daemontest.PinAll(t, bob, 1, 0, 36) // her own pins of today would not count
	r.AwaitPins(36)

	run := func(c *restclient.Client, args ...string) {
		t.Helper()
		var out strings.Builder
		streams := cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out}
		if cli.Run(cli.WithClient(t.Context(), c), append([]string{"pinfold", "--api", "peer"}, args...), streams) != 0 {
			t.Fatalf("the command %s fails: %s", args, &out)
		}
	}
	remove := func(c *restclient.Client, from, to int) {
		args := []string{"pin", "rm", "--force"}
		for i := from; i < to; i++ {
			args = append(args, daemontest.SimulatedCID(i).String())
		}
		run(c, args...)
	}
	expect := func(when string, atAlice, atBob health.State) {
		t.Helper()
		for p, want := range map[*daemontest.Peer]health.State{alice: atAlice, bob: atBob} {
			kubotest.Eventually(t, tiertest.Hang, when, func() error {
				if f := cmp.Or(daemontest.Finding(t, p, "mass-removal"), new(health.Finding)); f.State != want {
					return fmt.Errorf("the problem is %q, want %q", f.State, want)
				}
				return nil
			})
		}
	}

	run(alice.Client, "policy", "set", "--yes", "replication=1")
	expect("alice lowers the policy", health.Muted, health.Firing)
	r.SetPolicy("replication", "2")
	expect("she undoes that", "", "")
	run(token, "policy", "set", "--yes", "replication=1")
	expect("a token lowers the policy", health.Firing, health.Firing)
	r.SetPolicy("replication", "2")
	expect("she undoes that too", "", "")

	remove(alice.Client, 0, 15)
	expect("alice removes many items", health.Muted, health.Firing)
	remove(token, 15, 30)
	expect("a token removes many more", health.Firing, health.Firing)
}

func TestAlarmNamesTwoMembersThatCannotConnect(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 5, nil)
		spokes := r.Peers[1:]
		for i, p := range spokes {
			for _, other := range spokes[:i] {
				p.Daemon.Network().Cut(other.ID(t))
			}
		}

		time.Sleep(5 * time.Minute)
		for i, p := range spokes {
			if offline := p.Daemon.Members().Offline(); len(offline) > 0 {
				t.Errorf("spoke %d does not hear %d members through the hub", i, len(offline))
			}
		}
		alarm := healthtest.Await(t, "no-connection", healthOf(t, r.Peers[1].Client))
		if title := daemontest.Finding(t, r.Peers[1], "no-connection").Title; !strings.HasPrefix(title, "p2 and p") {
			t.Errorf("the title %q does not name both", title)
		}

		for _, p := range spokes {
			p.Daemon.Network().Heal()
		}
		alarm.AwaitEnd(healthOf(t, r.Peers[1].Client))
	})
}
