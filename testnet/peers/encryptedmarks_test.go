//go:build secondtier && unix

package peers_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

var markSeeds = flag.Uint64("marks.seeds", 2, "number of seeds of TestNoMarkOfAPrivateItemLeaks")

// mark is in each private name and content, and nowhere else.
const mark = "Zq7Mark"

// markFinder is a writer that fails a test when it gets the mark.
type markFinder struct {
	t     *testing.T
	where string
	once  sync.Once
}

func (f *markFinder) Write(p []byte) (int, error) {
	if at := bytes.Index(p, []byte(mark)); at >= 0 {
		f.once.Do(func() { f.t.Errorf("%s has a mark: %q", f.where, p[max(at-200, 0):min(at+100, len(p))]) })
	}
	return len(p), nil
}

func lookForMark(t *testing.T, where string, data []byte) {
	_, _ = (&markFinder{t: t, where: where}).Write(data)
}

func lookForMarkBelow(t *testing.T, dir string) {
	daemontest.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // folders, sockets and deleted files have none
		lookForMark(t, path, append(content, path...))
		return nil
	}))
}

// wiretap copies all that a host receives.
type wiretap struct {
	host.Host
	to io.Writer
}

func (h wiretap) SetStreamHandler(id protocol.ID, handle network.StreamHandler) {
	h.Host.SetStreamHandler(id, func(s network.Stream) { handle(tappedStream{s, io.TeeReader(s, h.to)}) })
}

func (h wiretap) NewStream(ctx context.Context, to peer.ID, ids ...protocol.ID) (network.Stream, error) {
	s, err := h.Host.NewStream(ctx, to, ids...)
	if err != nil {
		return nil, err
	}
	return tappedStream{s, io.TeeReader(s, h.to)}, nil
}

func TestNoMarkOfAPrivateItemLeaks(t *testing.T) {
	t.Parallel()
	for seed := range *markSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) { liveWithMarks(t, rand.New(rand.NewPCG(seed, 147))) })
		})
	}
}

func liveWithMarks(t *testing.T, dice *rand.Rand) {
	r := withRealBlocks(t, 0)
	for i := range 3 {
		p := r.Prepare(nil)
		p.Log = slog.New(slog.NewTextHandler(&markFinder{t: t, where: fmt.Sprint("log ", i)}, &slog.HandlerOptions{Level: slog.LevelDebug}))
		newHost, wire := p.Host.NewHost, &markFinder{t: t, where: fmt.Sprint("a message to member ", i)}
		p.Host.NewHost = func(opts ...libp2p.Option) (host.Host, error) {
			h, err := newHost(opts...)
			return wiretap{h, wire}, err
		}
		r.Add(p, "")
	}
	ann, bob := sitsAt(t, r.Peers[0]), sitsAt(t, r.Peers[1])

	ways := map[string]string{"added": "add -r", "parts": "add -r --split", "coded": "add -r --raid 2+1", "followed": "follow add", "followedparts": "follow add --split"}
	names := slices.Sorted(maps.Keys(ways))
	now := map[string]map[string]string{}      // the files of each folder
	versions := map[string]map[string]string{} // the files of each CID
	save := func(name string) {
		ann.types(ways[name] + " --readers p2 --hidden ~/" + name)
		versions[ann.newest(name).CID.String()] = maps.Clone(now[name])
	}
	write := func(name string) {
		at := fmt.Sprintf("%s%d/%s%d.txt", mark, dice.IntN(3), mark, dice.IntN(1000))
		now[name][at] = strings.Repeat(fmt.Sprint(mark, dice.Uint64()), []int{1, 100, 30_000}[dice.IntN(3)])
		ann.write(name+"/"+at, now[name][at])
	}
	for _, name := range names {
		now[name] = map[string]string{}
		for range 6 {
			write(name)
		}
		save(name)
	}

	for range 25 {
		name := names[dice.IntN(len(names))]
		paths := slices.Sorted(maps.Keys(now[name]))
		at := paths[dice.IntN(len(paths))]
		switch dice.IntN(7) {
		case 0:
			daemontest.NoError(t, os.Rename(filepath.Join(ann.home, name, at), filepath.Join(ann.home, name, at+"x")))
			now[name][at+"x"] = now[name][at]
			delete(now[name], at)
		case 1: // a file that cannot be stored makes warnings and findings
			_ = syscall.Mkfifo(filepath.Join(ann.home, name, mark+"pipe"), 0o600) // it can exist already
		case 2:
			r.End(ann.Peer)
			r.Run(ann.Peer)
			time.Sleep(time.Minute)
		case 3: // the peer ends in the middle of an add
			write(name)
			ann.Node.(*ipfsclienttest.Fake).SlowImports(time.Second)
			var adding sync.WaitGroup
			adding.Go(func() { ann.run(ways[name] + " --private --hidden ~/" + name) })
			time.Sleep(time.Duration(dice.IntN(3000)) * time.Millisecond)
			r.End(ann.Peer)
			adding.Wait()
			ann.Node.(*ipfsclienttest.Fake).SlowImports(0)
			r.Run(ann.Peer)
			time.Sleep(time.Minute)
			guessPlaceholder(t, r.Peers[2], ann, name)
		case 4:
			write("followed")
			r.Net.Divide(*ann.Host)
			save("followed")
			r.Net.Divide()
			time.Sleep(5 * time.Minute)
		case 5:
			for _, line := range []string{"cat " + name + "/" + at, "ls -r " + name, "find " + mark, "pin diff " + name, "pin deleted " + name, "cat " + name + "/" + mark, "pin add " + ann.newest(name).CID.String() + "/" + at, "share " + name + "/" + at} {
				ann.run(line)
			}
		default:
			write(name)
		}
		save(name)
	}

	for _, name := range names {
		for _, v := range versionsNamed(t, bob.Peer, name) {
			if want, isKnown := versions[v.CID.String()]; isKnown && !maps.Equal(treeOf(t, bob.Peer, v), want) {
				t.Errorf("version %d of %s has other files", v.VersionNumber(), name)
			}
		}
	}
	for _, name := range []string{"added", "followed"} {
		ann.types("withdraw --yes " + name + "/" + slices.Sorted(maps.Keys(now[name]))[0])
	}
	time.Sleep(2 * time.Hour)

	for i, p := range r.Peers {
		for _, line := range []string{"events", "health --json", "state export", "log"} {
			said, _ := sitsAt(t, p).run(line)
			lookForMark(t, fmt.Sprint(line, " of member ", i), []byte(said))
		}
		for key, value := range daemontest.Must(p.Daemon.State().Records(t.Context(), "")) {
			lookForMark(t, "record "+key, append(value, key...))
		}
		blocks, _ := p.Node.(*ipfsclienttest.Fake).Kept()
		for _, block := range blocks {
			lookForMark(t, fmt.Sprint("the node of member ", i), block)
		}
	}
	r.End(r.Peers[2])
	lookForMarkBelow(t, string(r.Peers[2].Dir))
}

// guessPlaceholder fails if a member can confirm the path of an unfinished add.
func guessPlaceholder(t *testing.T, member *daemontest.Peer, adder friend, name string) {
	from := cluster.NameAt(name, filepath.Join(adder.home, name)).From
	for p, err := range member.Daemon.State().Pins(t.Context(), "") {
		daemontest.NoError(t, err)
		if p.CID == pinset.PlaceholderCID(fmt.Sprintf("%s %q %q %s", adder.ID(t), name, from, p.Raid)) {
			t.Errorf("the placeholder of %s follows from its path", name)
		}
	}
}

// The cluster is gone. The sheet is left, and the disk of a friend who is no reader.
func TestSheetAndOneDiskBringAPrivateItemBack(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	r := &daemontest.Rig{T: t}
	onKubo := r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubo.API, "tracker.reserve": "0"})
	embedded := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "tracker.reserve": "0"})

	home := t.TempDir()
	want := map[string]string{mark + "/small": mark, "film" + mark: strings.Repeat(mark, 1_500_000)}
	for at, content := range want {
		writeOldFile(t, filepath.Join(home, "Papers", at), content)
	}
	must := func(p *daemontest.Peer, args ...string) string {
		said, code := typeAt(t, p, args...)
		if code != 0 {
			t.Fatalf("%q: %s", args, said)
		}
		return said
	}

	for name, p := range map[string]*daemontest.Peer{"kubo": onKubo, "embedded": embedded} {
		sheet := strings.TrimSpace(daemontest.Must(p.Get(t.Context(), privacy.GetSheet)).Text)
		writeOldFile(t, filepath.Join(home, name+".sheet"), sheet)
		daemontest.NoError(t, p.Do(t.Context(), privacy.ConfirmSheet, api.BodyOf(privacy.Typed{Text: sheet})))
		must(p, "add", "-r", "--private", "--wait", "pinned:2", "--name", name, filepath.Join(home, "Papers"))
	}
	r.End(onKubo)
	r.End(embedded)
	kubo.Kill()

	stranger := &daemontest.Peer{Dir: datadir.Dir(t.TempDir())}
	for name, disk := range map[string]string{"embedded": kubo.Repo, "kubo": string(embedded.Dir)} {
		lookForMarkBelow(t, disk)
		out := filepath.Join(home, "from-"+name)
		said := must(stranger, "get", "--all", "--disk", disk, "--key", filepath.Join(home, name+".sheet"), "-o", out)
		if !strings.Contains(said, "has signed it") || !strings.Contains(said, "stays encrypted") {
			t.Errorf("get says: %s", said)
		}
		for at, content := range want {
			if got, err := os.ReadFile(filepath.Join(out, name, at)); string(got) != content {
				t.Errorf("%s of %s: %v", at, name, err)
			}
		}
	}
}
