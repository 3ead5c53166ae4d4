//go:build secondtier

package clients

import (
	"io"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func TestImportKeepsBlocksThatNoRootReaches(t *testing.T) {
	t.Parallel()
	root := merkledag.NewRawNode([]byte("root"))
	other := merkledag.NewRawNode([]byte("other"))
	data, _ := io.ReadAll(ipfsclient.EncodeCAR(root.Cid(), func(yield func(blocks.Block, error) bool) {
		_ = yield(root, nil) && yield(other, nil)
	}))

	check := func(t *testing.T, p *peer) {
		r := ask(t, p.api, request{path: "dag/import", files: []file{{"art.car", string(data), false}}})
		if strings.Count(r.body, `"PinErrorMsg":""`) != 1 {
			t.Errorf("the answer is not about the one root: %s", r.body)
		}
		ask(t, p.api, request{path: "repo/gc"})
		if r := ask(t, p.api, request{path: "block/get?offline=true&arg=" + other.Cid().String()}); r.body != "other" {
			t.Errorf("after a garbage collection: %s", r.body)
		}
	}
	t.Run("embedded", func(t *testing.T) { check(t, startPeer(t, nil)) })
	t.Run("Kubo", func(t *testing.T) { check(t, startPeer(t, kubotest.Start(t))) })
}

func TestIncompleteImportIsKeptAndNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	present := merkledag.NewRawNode([]byte("present"))
	missing := merkledag.NewRawNode([]byte("missing"))
	root := merkledag.NodeWithData(nil)
	_ = root.AddNodeLink("a", missing)
	_ = root.AddNodeLink("b", present)
	data, _ := io.ReadAll(ipfsclient.EncodeCAR(root.Cid(), func(yield func(blocks.Block, error) bool) {
		_ = yield(root, nil) && yield(present, nil)
	}))

	check := func(t *testing.T, p *peer) {
		r := ask(t, p.api, request{path: "dag/import", files: []file{{"art.car", string(data), false}}})
		if !strings.Contains(r.body, missing.Cid().String()) || !strings.Contains(r.body, "keeps those that it has") {
			t.Errorf("the answer does not name the missing block: %s", r.body)
		}
		ask(t, p.api, request{path: "repo/gc"})
		if r := ask(t, p.api, request{path: "block/get?offline=true&arg=" + present.Cid().String()}); r.body != "present" {
			t.Errorf("after a garbage collection: %s", r.body)
		}
	}
	t.Run("embedded", func(t *testing.T) { check(t, startPeer(t, nil)) })
	t.Run("Kubo", func(t *testing.T) { check(t, startPeer(t, kubotest.Start(t))) })
}
