//go:build secondtier

package clients

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	libp2ppeer "github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"
)

// A shape describes JSON values. It is one of the following types, nil for null, or a value
// of type string, float64 or bool, which must match exactly.
type (
	object   map[string]any     // an object with at least these fields
	listOf   [1]any             // a list that can be empty
	filled   [1]any             // a list with at least one element
	byPeer   [1]any             // an object with at least one field, whose names are peer IDs
	optional [1]any             // a field that can be missing
	parsedBy func(string) error // a string that the function accepts
	number   struct{}
	boolean  struct{}
)

func parser[T any](parse func(string) (T, error)) parsedBy {
	return func(s string) error {
		_, err := parse(s)
		return err
	}
}

// The objects of ipfs-cluster 1.1.6, from its files api/types.go and api/add.go.
var (
	text      = parsedBy(func(string) error { return nil })
	peerID    = parser(libp2ppeer.Decode)
	anyCID    = parser(cid.Decode)
	address   = parser(multiaddr.NewMultiaddr)
	timestamp = parser(func(s string) (time.Time, error) { return time.Parse(time.RFC3339Nano, s) })

	idShape = object{"id": peerID, "addresses": listOf{address}, "cluster_peers": filled{peerID}, "cluster_peers_addresses": listOf{address},
		"version": text, "commit": text, "rpc_protocol_version": text, "error": "", "peername": text,
		"ipfs": object{"id": peerID, "addresses": listOf{address}, "error": ""}}
	pinShape = object{"replication_factor_min": number{}, "replication_factor_max": number{}, "name": text, "mode": "recursive", "shard_size": number{},
		"user_allocations": listOf{peerID}, "expire_at": timestamp, "metadata": object{}, "pin_update": nil, "origins": listOf{address},
		"cid": anyCID, "type": "pin", "allocations": listOf{peerID}, "max_depth": -1.0, "reference": nil, "timestamp": timestamp}
	statusShape = object{"cid": anyCID, "name": text, "allocations": listOf{peerID}, "origins": listOf{address}, "created": timestamp, "metadata": object{},
		"peer_map": byPeer{object{"peername": text, "ipfs_peer_id": optional{peerID}, "ipfs_peer_addresses": optional{listOf{address}}, "status": text,
			"timestamp": timestamp, "error": text, "attempt_count": number{}, "priority_pin": boolean{}}}}
	addedShape  = object{"name": "f.txt", "cid": anyCID, "size": number{}, "allocations": filled{peerID}}
	metricShape = object{"name": text, "peer": peerID, "value": text, "expire": number{}, "valid": boolean{}, "weight": number{},
		"partitionable": boolean{}, "received_at": number{}}
	alertShape = extend(metricShape, object{"triggered_at": timestamp})
	graphShape = object{"cluster_id": peerID, "id_to_peername": byPeer{text}, "ipfs_links": object{}, "cluster_links": byPeer{listOf{peerID}},
		"cluster_trust_links": byPeer{boolean{}}, "cluster_to_ipfs": byPeer{peerID}}
	gcShape    = object{"peer_map": byPeer{object{"peer": peerID, "peername": text, "keys": filled{object{"key": anyCID}}, "error": optional{text}}}}
	errorShape = object{"code": number{}, "message": text}
)

// extend returns an object with the fields of both arguments.
func extend(base, more object) object {
	all := object{}
	for _, o := range []object{base, more} {
		for name, shape := range o {
			all[name] = shape
		}
	}
	return all
}

// differences lists how the value at a path differs from a shape.
func differences(path string, v, shape any) (out []string) {
	fields, isObject := v.(map[string]any)
	list, isList := v.([]any)
	var ok bool
	switch s := shape.(type) {
	case object:
		ok = isObject
		for name, want := range s {
			field, present := fields[name]
			_, mayLack := want.(optional)
			if present {
				out = append(out, differences(path+"."+name, field, want)...)
			} else if !mayLack {
				out = append(out, path+"."+name+" is missing")
			}
		}
	case byPeer:
		ok = len(fields) > 0
		for name, field := range fields {
			out = append(append(out, differences(path, name, peerID)...), differences(path+"[]", field, s[0])...)
		}
	case listOf:
		ok = isList
		for _, element := range list {
			out = append(out, differences(path+"[]", element, s[0])...)
		}
	case filled:
		ok = len(list) > 0
		out = differences(path, v, listOf(s))
	case optional:
		return differences(path, v, s[0])
	case parsedBy:
		str, isString := v.(string)
		ok = isString && s(str) == nil
	case number:
		_, ok = v.(float64)
	case boolean:
		_, ok = v.(bool)
	default:
		ok = v == shape
	}

	if !ok {
		out = append(out, fmt.Sprintf("%s is %#v", path, v))
	}
	return out
}

// expect sends a request to the REST API. The response must have the given status, and
// consist of one or more values with the given shape, or be empty if the shape is nil. expect
// returns the last value if it is an object.
func (p *restPeer) expect(t *testing.T, request, file string, status int, shape any) (last map[string]any) {
	t.Helper()
	got, body := p.call(t, request, file)
	if got != status || (body == "") != (shape == nil) {
		t.Errorf("%s: status %d, want %d: %q", request, got, status, body)
		return nil
	}

	for d := json.NewDecoder(strings.NewReader(body)); d.More(); {
		var v any
		check(t, d.Decode(&v))
		for _, difference := range differences("", v, shape) {
			t.Errorf("the answer to %s has the wrong shape: %s", request, difference)
		}
		last, _ = v.(map[string]any)
	}
	return last
}

// Each answer in the dialect of ipfs-cluster has all fields that ipfs-cluster always sends.
func TestRESTAnswersHaveTheShapeOfIPFSCluster(t *testing.T) {
	t.Parallel()
	p := startRESTPeer(t, "")
	invite := p.expect(t, "POST /cluster/invite", "", 200, object{"invite": text})
	other := startRESTPeer(t, fmt.Sprint(invite["invite"]), "name=p2")
	p.await(t, "/peers", `"state":"active"`, 2)
	otherID := fmt.Sprint(other.expect(t, "GET /id", "", 200, idShape)["id"])
	file := fmt.Sprint(p.expect(t, "POST /add", "plain", 200, addedShape)["cid"])
	dir := fmt.Sprint(p.expect(t, "POST /add?wrap-with-directory=true", "wrapped", 200, object{"name": text, "cid": anyCID})["cid"])
	p.await(t, "/pins/"+file, `"status":"pinned"`, 2)
	const missing = "bafkreibm6jg3ux5qumhcn2b3flc3tyu6dmlb4xa7u5bf44yegnrjhc4yeq"
	options := "?name=n&mode=recursive&replication-min=1&replication-max=2&shard-size=0&meta-k=v&expire-in=1h&user-allocations=" + otherID + "&origins=/ip4/127.0.0.1/tcp/1/p2p/" + otherID
	withOptions := extend(pinShape, object{"name": "n", "replication_factor_min": 1.0, "replication_factor_max": 2.0, "metadata": object{"k": "v"},
		"user_allocations": filled{otherID}, "allocations": filled{peerID}, "origins": filled{address}})

	for _, row := range []struct {
		request, file string
		status        int
		shape         any
	}{
		{"GET /health", "", 204, nil},
		{"GET /version", "", 200, object{"version": "test"}},
		{"GET /id", "", 200, extend(idShape, object{"cluster_peers_addresses": filled{address}})},
		{"GET /peers", "", 200, extend(idShape, object{"cluster_peers_addresses": filled{address}})},
		{"GET /health/graph", "", 200, graphShape},
		{"GET /health/alerts", "", 200, listOf{alertShape}},
		{"GET /monitor/metrics", "", 200, filled{text}},
		{"GET /monitor/metrics/ping", "", 200, filled{metricShape}},
		{"GET /monitor/metrics/freespace", "", 200, filled{metricShape}},
		{"POST /add?stream-channels=false", "listed", 200, filled{addedShape}},
		{"POST /add?no-pin=true", "garbage", 200, object{"name": "f.txt", "cid": anyCID}},
		{"POST /ipfs/gc", "", 200, gcShape},
		{"POST /pins/" + dir + options, "", 200, withOptions},
		{"POST /pins/ipfs/" + dir + "/f.txt", "", 200, pinShape},
		{"POST /pins/" + missing + "?pin-update=" + file, "", 200, pinShape},
		{"GET /allocations", "", 200, extend(pinShape, object{"allocations": filled{peerID}})},
		{"GET /allocations?filter=pin", "", 200, pinShape},
		{"GET /allocations/" + dir, "", 200, withOptions},
		{"GET /pins", "", 200, statusShape},
		{"GET /pins?filter=pinned&local=true", "", 200, statusShape},
		{"GET /pins?cids=" + file + "," + dir, "", 200, statusShape},
		{"GET /pins/" + file, "", 200, extend(statusShape, object{"allocations": filled{peerID}})},
		{"GET /pins/" + dir + "?local=true", "", 200, extend(statusShape, object{"name": "n", "metadata": object{"k": "v"}})},
		{"POST /pins/" + missing + "/recover", "", 200, statusShape},
		{"POST /pins/recover", "", 200, statusShape},
		{"DELETE /pins/ipfs/" + dir + "/%2312.png", "", 404, errorShape},
		{"DELETE /pins/ipfs/" + dir + "/f.txt", "", 200, pinShape},
		{"DELETE /pins/" + missing, "", 200, pinShape},
		{"GET /pins/" + missing, "", 200, statusShape},
		{"DELETE /pins/" + missing, "", 404, errorShape},
		{"GET /allocations/" + missing, "", 404, errorShape},
		{"GET /pins/malformed", "", 400, errorShape},
		{"GET /nonsense", "", 404, errorShape},
		{"PUT /pins", "", 405, errorShape},
		{"DELETE /peers/" + otherID, "", 204, nil},
	} {
		p.expect(t, row.request, row.file, row.status, row.shape)
	}
}

// The options of `ipfs-cluster-ctl add` give the same CIDs as those of `ipfs add`.
func TestRESTAddGivesTheCIDsOfKubo(t *testing.T) {
	t.Parallel()
	onBothNodes(t, func(t *testing.T, p *restPeer, _ bool) {
		for query, want := range map[string]string{
			"layout=balanced&hash=sha2-256&chunker=size-2": "QmePCzGD2XAwU6sL1MJMrVCkxFmnwNwzf7Z34H7Zn7Yw35",
			"layout=trickle&chunker=size-2":                "QmYkYxD6faz35F5xctnKpGDeqNH4uN4AaN7mFhEquGBa6x",
			"hash=sha3-512&cid-version=0":                  "bafkriqdv2ut4g2hs57uer3hwwbz2gz3hqaeal2po6kyyk7k7tbhqg3vw36er25pxfwnrkriyyhgvra2sq3i5vgry325d32mlljj6l3lyvbexm",
		} {
			p.expect(t, "POST /add?"+query, "hello", 200, extend(addedShape, object{"cid": want}))
		}
		added := p.expect(t, "POST /add?no-pin=true", "not pinned", 200, object{"cid": anyCID})
		p.expect(t, fmt.Sprint("GET /allocations/", added["cid"]), "", 404, errorShape)
	})
}
