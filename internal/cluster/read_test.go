package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// add adds a directory on a peer, and returns the CID of each path.
func add(t *testing.T, p *clustertest.Peer, entries map[string]files.Node, opts pinset.AddOptions) map[string]cid.Cid {
	t.Helper()
	out, err := clustertest.AddFiles(t, p, files.NewMapDirectory(map[string]files.Node{"d": files.NewMapDirectory(entries)}), opts, pinset.Pin{})
	memberstest.Must(t, out, err)
	cids := map[string]cid.Cid{}
	for _, e := range out {
		cids[e.Path] = e.CID
	}
	return cids
}

// lose makes the IPFS node of a peer say that it lacks a block.
func lose(p *clustertest.Peer, k cid.Cid) {
	p.Node.Break(ipfsclienttest.Faults{Before: func(_ context.Context, c ipfsclienttest.Call) error {
		if c.Op == ipfsclienttest.OpBlock && c.CID == k {
			return pinset.NotFound("lost")
		}
		return nil
	}})
}

func TestReadingStoresNothing(t *testing.T) {
	r := clustertest.New(t, 3)
	content := make([]byte, 3<<20)
	for i := range content {
		content[i] = byte(i / 5000)
	}

	cids := add(t, r.Peers[1], map[string]files.Node{"a": files.NewBytesFile(content)}, pinset.AddOptions{Chunker: "size-1048576"})
	reader := r.Peers[0]
	for _, path := range []string{"/ipfs/" + cids["d"].String() + "/a", "/ipfs/" + cids["d/a"].String()} {
		got, err := io.ReadAll(memberstest.Value(reader.Open(t.Context(), path)).(files.File))
		if err != nil || string(got) != string(content) {
			t.Errorf("%s: %d bytes, %v", path, len(got), err)
		}
	}

	if used := memberstest.Value(reader.Node.RepoStat(t.Context())).Used; used != 0 {
		t.Errorf("the reader's node has stored %d bytes", used)
	}
}

func TestALostBlockHidesNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		reader, holder := r.Peers[0], r.Peers[1]
		defer stopFetcher(reader)
		reader.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpOpen)})
		entries := map[string]files.Node{}
		for i := range 1100 { // enough for a sharded directory
			entries[fmt.Sprintf("%0240d", i)] = files.NewBytesFile(fmt.Append(nil, i))
		}

		cids := add(t, holder, entries, pinset.AddOptions{})
		root := "/ipfs/" + cids["d"].String()
		list := func() (found, missing int, err error) {
			for l, err := range reader.List(t.Context(), root) {
				if err != nil {
					return found, missing, err
				}
				found++
				if l.Missing {
					missing++
				}
			}
			return found, missing, nil
		}

		name := fmt.Sprintf("%0240d", 7)
		lose(holder, cids["d/"+name])
		if found, missing, err := list(); found != 1100 || missing != 1 || err != nil {
			t.Errorf("without a file: %d entries, %d missing, %v", found, missing, err)
		}
		if _, err := reader.Open(t.Context(), root+"/"+name); !errors.Is(err, pinset.ErrMissing) || pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("open the lost file: %v", err)
		}

		time.Sleep(time.Minute) // the reader forgets the blocks
		for _, l := range memberstest.Value(merkledag.DecodeProtobuf(memberstest.Value(holder.Node.LocalBlock(t.Context(), cids["d"])))).Links() {
			if len(l.Name) == 2 {
				lose(holder, l.Cid)
			}
		}

		if found, _, err := list(); found < 1050 || found == 1100 || !errors.Is(err, pinset.ErrMissing) {
			t.Errorf("without a part of the directory: %d entries, %v", found, err)
		}
	})
}

func TestReadingGetsTheDataOfHolders(t *testing.T) {
	r := clustertest.New(t, 4)
	p := r.Peers[1]
	out, err := clustertest.AddFiles(t, p, clustertest.Nested(), pinset.AddOptions{}, pinset.Pin{Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{r.IDs.ID(1)}})
	memberstest.Must(t, out, err)
	var root, child string
	for _, e := range out {
		switch e.Path {
		case "d":
			root = "/ipfs/" + e.CID.String()
		case "d/a":
			child = "/ipfs/" + e.CID.String()
		}
	}

	for name, path := range map[string]string{"a file in it": root + "/a", "a file without a pin": child} {
		reader := r.Open(0, r.Peers[0].Store)
		node, err := reader.Open(t.Context(), path)
		if err != nil {
			t.Fatalf("%s: open: %v", name, err)
		}
		b, err := io.ReadAll(node.(files.File))
		if err != nil || string(b) != "1" {
			t.Errorf("%s: read %q, %v; want \"1\"", name, b, err)
		}
		stopFetcher(reader)
	}

	reader := r.Open(2, r.Peers[2].Store)
	var names []string
	for l, err := range reader.List(t.Context(), root) {
		memberstest.Must(t, 0, err)
		names = append(names, l.Name)
	}

	if strings.Join(names, " ") != "a b" {
		t.Errorf("listed %q", names)
	}
}

func TestReadingLocalDataAsksNoMember(t *testing.T) {
	r := clustertest.New(t, 3)
	p := r.Peers[0]
	out, err := clustertest.AddFiles(t, p, clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{})
	memberstest.Must(t, out, err)
	c := out[len(out)-1].CID
	p.Tracker.Set(pinset.Local{CID: c, Status: pinset.StatusPinned})
	memberstest.Value(p.Open(t.Context(), "/ipfs/"+c.String()))
	stopFetcher(p)
	if p.Net.Asked != 0 {
		t.Errorf("%d asked", p.Net.Asked)
	}
}

// stopFetcher ends the work that a read has started in the background, and waits for it.
func stopFetcher(p *clustertest.Peer) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = p.Fetcher.Run(ctx) // returns the error of ctx
}
