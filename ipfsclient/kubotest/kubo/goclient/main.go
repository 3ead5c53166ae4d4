// Goclient calls an RPC API with Kubo's Go client, and prints the results. Its argument is
// the multiaddress of the API. Two new nodes that behave alike give the same output.
package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/kubo/client/rpc"
	iface "github.com/ipfs/kubo/core/coreiface"
	"github.com/ipfs/kubo/core/coreiface/options"
	"github.com/multiformats/go-multiaddr"
)

// emptyDir is pinned in each new Kubo repository.
const emptyDir = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn"

type client struct {
	*rpc.HttpApi
	ctx context.Context
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := client{must(rpc.NewApi(must(multiaddr.NewMultiaddr(os.Args[1])))), ctx}
	pin := options.Unixfs.Pin(true, "")

	file := c.add("file", text("hello"), pin)
	c.add("empty file", text(""), pin)
	big := c.add("big file", text(strings.Repeat("0123456789", 70_000)), pin, options.Unixfs.CidVersion(1))
	dir := c.add("directory", tree("pinned"), pin)
	c.add("directory with options", tree("options"), pin, options.Unixfs.CidVersion(1), options.Unixfs.Layout(options.TrickleLayout), options.Unixfs.Chunker("size-4"))
	unpinned := c.add("unpinned directory", tree("unpinned"))
	fmt.Println("only hash:", must(c.Unixfs().Add(ctx, tree("hashed"), options.Unixfs.HashOnly(true))))

	c.listPins()
	c.seek(big)
	c.changePins(file, dir, unpinned)
	c.blocks(dir)
	fmt.Println("done")
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return v
}

func text(s string) files.Node { return files.NewBytesFile([]byte(s)) }

func tree(s string) files.Node {
	return files.NewMapDirectory(map[string]files.Node{
		"a.txt": text(s + " a"), "b c.txt": text(s + " b"), "link": files.NewLinkFile("a.txt", nil),
		"sub": files.NewMapDirectory(map[string]files.Node{"c.txt": text(s + " c")}),
	})
}

// add adds a file or directory, lists it, reads it again, and prints all pins.
func (c client) add(what string, nd files.Node, opts ...options.UnixfsAddOption) path.ImmutablePath {
	p := must(c.Unixfs().Add(c.ctx, nd, opts...))
	fmt.Println("add", what+":", p)
	for e, err := range iface.LsIter(c.ctx, c.Unixfs(), p) {
		fmt.Printf("  ls: %+v\n", must(e, err))
	}

	err := files.Walk(must(c.Unixfs().Get(c.ctx, p)), func(name string, nd files.Node) error {
		if f := files.ToFile(nd); f != nil {
			fmt.Printf("  read %q: %x\n", name, sha256.Sum256(must(io.ReadAll(f))))
		}
		return nil
	})

	must(0, err)
	c.listPins(options.Pin.Ls.Recursive())
	return p
}

func (c client) seek(p path.Path) {
	f := files.ToFile(must(c.Unixfs().Get(c.ctx, p)))
	defer f.Close()
	must(f.(io.Seeker).Seek(-15, io.SeekEnd))
	fmt.Printf("end of the file: %s\n", must(io.ReadAll(f)))
}

func (c client) listPins(opts ...options.PinLsOption) {
	pins, done := make(chan iface.Pin), make(chan error, 1)
	go func() { done <- c.Pin().Ls(c.ctx, pins, opts...) }()
	var lines []string
	for p := range pins {
		if p.Path().RootCid().String() != emptyDir {
			lines = append(lines, fmt.Sprintf("  pin: %s %s %q\n", p.Path(), p.Type(), p.Name()))
		}
	}
	must(0, <-done)
	slices.Sort(lines)
	fmt.Print(strings.Join(lines, ""))
}

func (c client) changePins(file, dir, unpinned path.Path) {
	step := func(what string, err error) {
		fmt.Printf("%s: %v\n", what, err)
		c.listPins(options.Pin.Ls.Recursive(), options.Pin.Ls.Detailed(true))
	}
	for _, p := range []path.Path{file, dir, must(path.Join(dir, "sub")), unpinned} {
		how, pinned, err := c.Pin().IsPinned(c.ctx, p)
		fmt.Println("is pinned:", p, how, pinned, err)
	}

	step("pin a directory", c.Pin().Add(c.ctx, unpinned, options.Pin.Name("my directory")))
	step("unpin it", c.Pin().Rm(c.ctx, unpinned))
	step("unpin it again", c.Pin().Rm(c.ctx, unpinned))
	fmt.Println("pin directly:", c.Pin().Add(c.ctx, must(path.Join(unpinned, "a.txt")), options.Pin.Recursive(false)))
	c.listPins(options.Pin.Ls.Direct())
	fmt.Println("update:", c.Pin().Update(c.ctx, dir, unpinned))
	c.listPins(options.Pin.Ls.Recursive())
	for status := range must(c.Pin().Verify(c.ctx)) {
		if !status.Ok() {
			fmt.Println("verify:", status.Err(), status.BadNodes())
		}
	}
}

func (c client) blocks(dir path.Path) {
	for _, format := range []string{"", "raw", "v0", "protobuf"} {
		stat := must(c.Block().Put(c.ctx, strings.NewReader("\x0a\x02\x08\x01"), options.Block.Format(format)))
		fmt.Printf("block %q: %s %d %q\n", format, stat.Path(), must(c.Block().Stat(c.ctx, stat.Path())).Size(), must(io.ReadAll(must(c.Block().Get(c.ctx, stat.Path())))))
	}
	nd := merkledag.NodeWithData([]byte("node"))
	fmt.Println("add a node:", c.Dag().Pinning().Add(c.ctx, nd), must(c.Dag().Get(c.ctx, nd.Cid())).Cid())
	c.listPins(options.Pin.Ls.Recursive())
	fmt.Println("resolve:", must(c.ResolveNode(c.ctx, must(path.Join(dir, "sub", "c.txt")))).Cid())
	_, _, err := c.ResolvePath(c.ctx, must(path.Join(dir, "nothing")))
	fmt.Println("resolve a wrong path:", err)
}
