package ipfsclienttest

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// KuboAPI returns a handler that serves a node through Kubo's RPC API. It supports only the
// commands that pinfold and ipfs-cluster need for recursive pins.
func KuboAPI(node ipfsclient.Node) http.Handler { return kuboAPI{node} }

type kuboAPI struct{ node ipfsclient.Node }

func (k kuboAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	answer := func(v any, err error) {
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			v = map[string]any{"Message": err.Error(), "Code": 0, "Type": "error"}
		}
		_ = json.NewEncoder(w).Encode(v)
	}

	at, _ := cid.Decode(q.Get("arg"))
	mode, _ := pinset.ParseMode(q.Get("type"))
	switch strings.TrimPrefix(r.URL.Path, "/api/v0/") {
	case "version":
		answer(map[string]string{"Version": "0.42.0"}, nil)
	case "id":
		id, err := k.node.Identity(r.Context())
		answer(map[string]any{"ID": id.Peer.String(), "Addresses": id.Addresses, "AgentVersion": "kubo/0.42.0/"}, err)
	case "repo/stat":
		answer(map[string]uint64{"RepoSize": 1, "StorageMax": 1 << 50}, nil)
	case "diag/sys":
		answer(map[string]any{"diskinfo": map[string]uint64{"free_space": 1 << 50, "total_space": 1 << 50}}, nil)
	case "bitswap/stat", "swarm/connect", "config/show": // by that configuration, Kubo syncs its blocks
		answer(map[string]uint64{}, nil)
	case "key/sign":
		data := uploaded(r)
		sig, err := k.node.Sign(r.Context(), []byte(strings.TrimPrefix(string(data), "libp2p-key signed message:")))
		answer(map[string]string{"Signature": "m" + base64.RawStdEncoding.EncodeToString(sig)}, err)
	case "pin/ls":
		k.list(r.Context(), w, q, mode, answer)
	case "pin/add":
		var size pinset.Progress
		var err error
		for _, arg := range q["arg"] {
			if err == nil {
				at, _ = cid.Decode(arg)
				err = k.node.Pin(r.Context(), at, pinset.PinOptions{Name: q.Get("name"), Progress: func(p pinset.Progress) { size = p }})
			}
		}
		answer(map[string]any{"Progress": size.Blocks, "Bytes": size.Bytes, "Pins": q["arg"]}, err)
	case "dag/import": // of a group, whose DAGs the node simulates anyway
		_, _ = io.Copy(io.Discard, r.Body)
		answer(map[string]any{"Root": struct{}{}}, nil)
	case "pin/rm":
		answer(map[string][]string{"Pins": {at.String()}}, k.node.Unpin(r.Context(), at, pinset.Recursive))
	case "block/put": // of a list of roots, which its CID contains
		list, err := cid.V1Builder{Codec: cid.DagProtobuf, MhType: multihash.IDENTITY}.Sum(uploaded(r))
		answer(map[string]string{"Key": list.String()}, err)
	case "add": // of a marker for the garbage that such lists leave
		name := r.Header.Get("Content-Type") // its boundary is random
		marker, err := cid.V1Builder{Codec: cid.Raw, MhType: multihash.IDENTITY}.Sum([]byte(name))
		_, _ = io.Copy(io.Discard, r.Body)
		answer(map[string]string{"Name": "marker", "Hash": marker.String(), "Size": "1"}, err)
	case "refs":
		for _, link := range linksOfList(at) {
			answer(map[string]string{"Ref": link.CID.String()}, nil)
		}
	case "dag/stat", "block/stat":
		size, err := k.node.DAGSize(r.Context(), at, pinset.Recursive)
		answer(map[string]uint64{"UniqueBlocks": size.Blocks, "TotalSize": size.Bytes, "Size": size.Bytes}, err)
	default:
		answer(nil, errors.New("unknown command"))
	}
}

// uploaded returns the file of a request, or nil.
func uploaded(r *http.Request) []byte {
	f, _, err := r.FormFile("data")
	if err != nil {
		return nil
	}
	data, _ := io.ReadAll(f)
	return data
}

func linksOfList(list cid.Cid) []pinset.Link {
	hash, err := multihash.Decode(list.Hash())
	if err != nil {
		return nil
	}
	links, _ := dagwalk.Links(list, hash.Digest)
	return links
}

// list answers pin/ls. Like Kubo, it stops at the first CID that is not pinned.
func (k kuboAPI) list(ctx context.Context, w http.ResponseWriter, q url.Values, mode pinset.Mode, answer func(any, error)) {
	if mode == pinset.Direct { // the simulated node has only recursive pins
		if at := q.Get("arg"); at != "" {
			answer(nil, fmt.Errorf("path '%s' is not pinned", at))
		}
		return
	}

	lines := json.NewEncoder(w)
	line := func(p pinset.NodePin) {
		_ = lines.Encode(map[string]string{"Cid": p.CID.String(), "Name": p.Name, "Type": p.Mode.String()})
	}
	wanted := q["arg"]
	for i, text := range wanted {
		at, _ := cid.Decode(text)
		p, err := k.node.PinOf(ctx, at)
		if err != nil {
			if i == 0 {
				answer(nil, fmt.Errorf("path '%s' is not pinned", at))
			}
			return
		}
		line(p)
	}

	if len(wanted) > 0 {
		return
	}
	for p, err := range k.node.Pins(ctx) {
		if err == nil {
			line(p)
		}
	}
}
