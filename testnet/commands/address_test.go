//go:build secondtier

package commands

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// carOf returns a CAR file whose root is the first block.
func carOf(all ...blocks.Block) []byte {
	car, _ := io.ReadAll(ipfsclient.EncodeCAR(all[0].Cid(), func(yield func(blocks.Block, error) bool) {
		for _, b := range all {
			if !yield(b, nil) {
				return
			}
		}
	}))
	return car
}

// tokenOf returns the dag-cbor block {"media": {"image": image}}.
func tokenOf(image cid.Cid) blocks.Block {
	data := append([]byte("\xa1\x65media\xa1\x65image\xd8\x2a\x58\x25\x00"), image.Bytes()...)
	k, _ := cid.V1Builder{Codec: cid.DagCBOR, MhType: multihash.SHA2_256}.Sum(data)
	b, _ := blocks.NewBlockWithCid(data, k)
	return b
}

func TestAnyDataGoesInAndComesOut(t *testing.T) {
	t.Parallel()
	api := "127.0.0.1:" + testnettest.FreePort(t)
	p := testnettest.StartPeerWith(t, map[string]string{"api.listen": api})
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	write := func(name string, content []byte) string {
		if err := os.WriteFile(at(name), content, 0o600); err != nil {
			t.Fatal(err)
		}
		return at(name)
	}
	run := func(wantCode int, says string, args ...string) {
		t.Helper()
		code, out, errs := p.Run(args...)
		if code != wantCode || !strings.Contains(out+errs, says) {
			t.Errorf("%v: exit code %d, want %d and %q:\n%s%s", args, code, wantCode, says, out, errs)
		}
	}
	saved := func(name string, want []byte) {
		t.Helper()
		if got, err := os.ReadFile(at(name)); !bytes.Equal(got, want) {
			t.Errorf("%s has %q, want %q: %v", name, got, want, err)
		}
	}

	image := merkledag.NewRawNode([]byte("picture"))
	token := tokenOf(image.Cid())
	car := carOf(token, image)
	root := token.Cid().String()
	run(0, "accepted "+root, "pin", "add", "--name", "token", write("in.car", car))
	run(0, "already pinned", "pin", "add", root)
	run(0, "accepted "+root, "pin", "add", at("in.car"))
	run(0, image.Cid().String()+"  media/image", "ls", "token")
	for _, address := range []string{"ipfs://" + root, "https://ipfs.io/ipfs/" + root, "https://" + root + ".ipfs.dweb.link"} {
		run(0, "picture", "cat", address+"/media/image")
	}

	admin, _ := os.ReadFile(filepath.Join(p.Dir, "admin.token"))
	for _, row := range []struct{ method, path, want string }{
		{"POST", "/pins/" + url.PathEscape("https://"+root+".ipfs.dweb.link/") + "?merge=true", root},
		{"GET", "/data/" + url.PathEscape("ipfs://"+root) + "?format=car", string(car)},
	} {
		r, _ := http.NewRequest(row.method, "http://"+api+row.path, nil)
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(admin)))
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK || !strings.Contains(string(body), row.want) {
			t.Errorf("%s %s answers %d %q, want 200 with %q", row.method, row.path, resp.StatusCode, body, row.want)
		}
	}

	// What is no file is saved as a CAR file, and only the same content counts as saved.
	run(0, "saved as", "get", "token", "-o", at("out"))
	run(0, "saved as", "get", "token", "-o", at("out"))
	saved("out", car)
	run(4, "other content", "get", "token", "-o", write("longer", append(bytes.Clone(car), 0)))
	run(0, "saved as", "get", "--all", "-o", at("all"))
	saved("all/token.car", car)
	run(0, "saved as", "get", "--car", root+"/media/image", "-o", dir)
	saved("image.car", carOf(image))

	folder := unixfs.EmptyDirNode()
	if err := folder.AddRawLink("meta", &ipld.Link{Cid: token.Cid()}); err != nil {
		t.Fatal(err)
	}
	run(0, "accepted", "pin", "add", write("folder.car", carOf(folder)))
	run(0, "saved as", "get", folder.Cid().String(), "-o", at("folder"))
	saved("folder/meta.car", car)

	run(0, image.Cid().String()+"  media/image", "ls", "-r", "token")
	run(0, "", "get", "--all", "--disk", p.Dir, "-o", at("disk"))
	saved("disk/token.car", car)

	// Bad arguments do not stop the others.
	run(3, "accepted "+image.Cid().String(), "pin", "add", "nonsense", folder.Cid().String()+"/nothing", "ipfs://"+root+"/media/image")
	run(2, "not a CAR file", "pin", "add", write("text.car", []byte("hello")))
	other := merkledag.NewRawNode([]byte("other"))
	whole := carOf(tokenOf(other.Cid()), other)
	run(1, "read the CAR file", "pin", "add", write("damaged.car", append(whole[:len(whole)-1], 0)))
	run(0, "lacks blocks", "pin", "add", write("half.car", carOf(tokenOf(other.Cid()))))
	below := merkledag.NewRawNode([]byte("below a missing block"))
	run(0, `"gap.car (other blocks)" keeps 1 block`, "pin", "add", write("gap.car", carOf(tokenOf(tokenOf(below.Cid()).Cid()), below)))
	piece := merkledag.NewRawNode([]byte("in the second piece"))
	top := tokenOf(piece.Cid())
	run(0, "accepted "+top.Cid().String(), "pin", "add", write("1.car", carOf(top)), write("2.car", carOf(top, piece)))
	run(0, "in the second piece", "cat", top.Cid().String()+"/media/image")

	run(0, "unpinned", "pin", "rm", "ipfs://"+image.Cid().String())
	run(0, image.Cid().String(), "pin", "restore", "ipfs://"+image.Cid().String())
}

func TestFounderIsToldThatTheOnlyCopyHasHoles(t *testing.T) {
	t.Parallel()
	p := testnettest.StartPeer(t, "alice", "")
	expect := func(verdict string, car ...blocks.Block) {
		t.Helper()
		file := filepath.Join(t.TempDir(), "data.car")
		daemontest.NoError(t, os.WriteFile(file, carOf(car...), 0o600))
		if code, _, errs := p.Run("pin", "add", file); code != 0 {
			t.Fatal(errs)
		}

		testnettest.Poll(t, scriptTimeout, verdict, func() error {
			if _, out, _ := p.Run("status"); !strings.Contains(out, verdict) {
				return errors.New(out)
			}
			return nil
		})
	}

	expect("You have the only copy of 1 item.", merkledag.NewRawNode([]byte("whole")))
	expect("You have the only copy of 2 items, and some data was not found.", tokenOf(merkledag.NewRawNode([]byte("missing")).Cid()))
}
