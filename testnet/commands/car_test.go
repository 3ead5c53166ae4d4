//go:build secondtier

package commands

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestRESTAddsCARFiles(t *testing.T) {
	t.Parallel()
	port := testnettest.FreePort(t)
	p := testnettest.StartPeerWith(t, map[string]string{"api.listen": "127.0.0.1:" + port})
	token, err := os.ReadFile(filepath.Join(p.Dir, "admin.token"))
	if err != nil {
		t.Fatal(err)
	}

	whole := func(car []byte) []byte { return car }
	for _, tc := range []struct {
		name, query string
		size        int
		lacksLeaf   bool
		change      func([]byte) []byte
		code        int
		says        string
		pinned      bool
	}{
		{"complete", "&name=mine", 100, false, whole, 200, `"allocations":["12D`, true},
		{"not to pin", "&no-pin=true", 100, false, whole, 200, `"name":"a.car"`, false},
		{"incomplete", "&stream-channels=false", 100, true, whole, 400, "does not contain all blocks", true},
		{"large block", "&stream-channels=false", 3 << 20, false, whole, 400, "could not fetch it", true},
		{"cut off", "&stream-channels=false", 100, false, func(b []byte) []byte { return b[:len(b)-1] }, 400, "read the CAR file", true},
		{"damaged", "", 100, false, func(b []byte) []byte { return append(b[:len(b)-1], 1) }, 200, "does not contain all blocks", true},
		{"no CAR", "", 100, false, func([]byte) []byte { return []byte("hello") }, 400, "read the CAR file", false},
	} {
		leaf := merkledag.NewRawNode(append([]byte(tc.name), make([]byte, tc.size)...))
		root := merkledag.NodeWithData(nil)
		if err := root.AddNodeLink("leaf", leaf); err != nil {
			t.Fatal(err)
		}

		car, _ := io.ReadAll(ipfsclient.EncodeCAR(root.Cid(), func(yield func(blocks.Block, error) bool) {
			_ = yield(root, nil) && !tc.lacksLeaf && yield(leaf, nil)
		}))
		form := files.NewMultiFileReader(files.NewMapDirectory(map[string]files.Node{"a.car": files.NewBytesFile(tc.change(car))}), true, false)
		body, _ := io.ReadAll(form)
		r, _ := http.NewRequest("POST", "http://127.0.0.1:"+port+"/add?format=car"+tc.query, bytes.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
		r.Header.Set("Content-Type", "multipart/form-data; boundary="+form.Boundary())
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatalf("%s: POST /add: %v", tc.name, err)
		}

		body, _ = io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		body = append(body, resp.Trailer.Get("X-Stream-Error")...)
		if resp.StatusCode != tc.code || !strings.Contains(string(body), tc.says) {
			t.Errorf("%s: %d %s, want %d and %s", tc.name, resp.StatusCode, body, tc.code, tc.says)
		}
		if pins := p.Output("--json", "pin", "ls"); strings.Contains(pins, root.Cid().String()) != tc.pinned {
			t.Errorf("%s: want pinned=%t, but the pins are %s", tc.name, tc.pinned, pins)
		}
	}
}
