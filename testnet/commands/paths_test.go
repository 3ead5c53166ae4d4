//go:build secondtier

package commands

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipld/unixfs/hamt"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// shardedFolder returns the blocks of a folder with several levels of shards, the root first. The file
// N.png contains "picture N", and same.png is another name of 1.png.
func shardedFolder(t *testing.T) (all []blocks.Block) {
	ctx := t.Context()
	dag := mdtest.Mock()
	shard := daemontest.Must(hamt.NewShard(dag, 8))
	shard.SetCidBuilder(merkledag.V1CidPrefix())
	for i := range 100 {
		daemontest.NoError(t, shard.Set(ctx, fmt.Sprint(i, ".png"), merkledag.NewRawNode(fmt.Append(nil, "picture ", i))))
	}
	daemontest.NoError(t, shard.Set(ctx, "same.png", merkledag.NewRawNode([]byte("picture 1"))))

	root := daemontest.Must(shard.Node())
	seen := cid.NewSet()
	daemontest.NoError(t, merkledag.Walk(ctx, merkledag.GetLinksDirect(dag), root.Cid(), func(k cid.Cid) bool {
		all = append(all, daemontest.Must(dag.Get(ctx, k)))
		return seen.Visit(k)
	}))
	return all
}

func TestAddressesSurviveGarbageCollection(t *testing.T) {
	tiertest.Second(t, "waits for blocks that nobody has")
	t.Parallel()
	gateway := "127.0.0.1:" + testnettest.FreePort(t)
	p := testnettest.StartPeerWith(t, map[string]string{"gateway.listen": gateway})
	run := func(says string, args ...string) {
		t.Helper()
		if code, out, errs := p.Run(args...); code != 0 || !strings.Contains(out+errs, says) {
			t.Fatalf("%v: exit code %d, want %q:\n%s%s", args, code, says, out, errs)
		}
	}
	carFile := func(all ...blocks.Block) string {
		name := filepath.Join(t.TempDir(), "data.car")
		daemontest.NoError(t, os.WriteFile(name, carOf(all...), 0o600))
		return name
	}
	get := func(path string) (int, string) {
		resp := daemontest.Must(http.Get("http://" + gateway + "/ipfs/" + path))
		defer resp.Body.Close()
		return resp.StatusCode, string(daemontest.Must(io.ReadAll(resp.Body)))
	}

	// The folder is below a dag-cbor block. Only the block above that one is pinned.
	folder := shardedFolder(t)
	token := tokenOf(folder[0].Cid())
	above := token.Cid().String() + "/media/image/"
	run("the members look", "pin", "add", above+"7.png")
	run("accepted", "pin", "add", "--direct", carFile(append([]blocks.Block{tokenOf(token.Cid()), token}, folder...)...))
	run("", "queue", "recover")
	run("pinned", "pin", "add", "--wait", "pinned", above+"1.png")
	run("accepted", "pin", "add", above+"same.png")

	// A CAR file that lacks a block.
	half := unixfs.EmptyDirNode()
	kept := merkledag.NewRawNode([]byte("kept"))
	daemontest.NoError(t, half.AddNodeLink("kept", kept))
	daemontest.NoError(t, half.AddNodeLink("lost", merkledag.NewRawNode([]byte("lost"))))
	run("lacks blocks", "pin", "add", carFile(half, kept))

	run("pinned", "pin", "add", "--wait", "pinned", above+"7.png")

	run("", "gc")
	run("kept", "cat", half.Cid().String()+"/kept")
	for name, want := range map[string]string{"1.png": "picture 1", "same.png": "picture 1", "7.png": "picture 7"} {
		run(want, "cat", above+name)
		if status, body := get(above + name); body != want {
			t.Errorf("the gateway answers %s with %d %q", name, status, body)
		}
	}
	if status, _ := get(folder[0].Cid().String() + "/1.png"); status != http.StatusNotFound {
		t.Errorf("the gateway answers an address that is not pinned with %d", status)
	}

	// An address stands for its pin, also if nobody can follow its path.
	dead := tokenOf(merkledag.NewRawNode([]byte("nobody has this")).Cid()).Cid().String() + "/1.png"
	run("the members look", "pin", "add", dead)
	for _, address := range []string{"ipfs://" + above + "7.png", dead} {
		run("", "status", address)
		run("unpinned", "pin", "rm", address)
		if code, _, errs := p.Run("status", address); code == 0 || !strings.Contains(errs, "is not an item of its own") {
			t.Errorf("after its removal, the status of %s ends with %d: %s", address, code, errs)
		}
	}

	run("unpinned", "pin", "rm", merkledag.NewRawNode([]byte("picture 1")).Cid().String())
	if out := p.Output("pin", "ls", "--json"); strings.Contains(out, "png") {
		t.Errorf("an address has outlived its file:\n%s", out)
	}
}
