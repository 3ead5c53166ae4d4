//go:build secondtier

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	gocar "github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"
	ipld "github.com/ipld/go-ipld-prime"
	"github.com/ipld/go-ipld-prime/codec/dagcbor"
	"github.com/ipld/go-ipld-prime/codec/dagjson"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// likeness says how exactly a response must match Kubo's.
type likeness string

const (
	same    likeness = ""        // byte for byte, but for the order of lines
	shape   likeness = "shape"   // JSON lines with the same fields and types; ours may have more
	head    likeness = "head"    // status and headers
	refused likeness = "refused" // ours says no, with 403
)

// comparison is a request to Kubo and to the proxy. They run in order, so later ones
// depend on earlier ones.
type comparison struct {
	request
	like likeness
}

// carOf returns a CAR file with objects, all of which are roots.
func carOf(objects ...string) string {
	var all []blocks.Block
	var roots []cid.Cid
	for _, text := range objects {
		nd, err := ipld.Decode([]byte(text), dagjson.Decode)
		if err != nil {
			panic(err)
		}

		data, err := ipld.Encode(nd, dagcbor.Encode)
		if err != nil {
			panic(err)
		}

		k, err := cid.V1Builder{Codec: cid.DagCBOR, MhType: multihash.SHA2_256}.Sum(data)
		if err != nil {
			panic(err)
		}

		b, _ := blocks.NewBlockWithCid(data, k)
		all = append(all, b)
		roots = append(roots, k)
	}

	var out bytes.Buffer
	w, err := storage.NewWritable(&out, roots, gocar.WriteAsCarV1(true))
	for _, b := range all {
		err = errors.Join(err, w.Put(context.Background(), b.Cid().KeyString(), b.RawData()))
	}

	if err != nil {
		panic(err)
	}
	return out.String()
}

func get(path string) comparison              { return comparison{request: request{path: path}} }
func like(l likeness, path string) comparison { return comparison{request{path: path}, l} }
func with(path string, files ...file) comparison {
	return comparison{request: request{path: path, files: files}}
}

// headers are the headers to compare. Date, Server, Content-Length and
// Transfer-Encoding differ.
func comparedHeaders() []string {
	return []string{"Content-Type", "X-Stream-Output", "X-Chunked-Output", "Access-Control-Allow-Headers",
		"Access-Control-Expose-Headers", "Vary", "Allow", "X-Content-Type-Options", "Content-Disposition"}
}

func TestSameResponsesAsKubo(t *testing.T) {
	ref, behind := kubotest.Start(t), kubotest.Start(t)
	p := startPeer(t, behind)
	kubo := urlOf(t, ref)
	ask(t, kubo, request{path: "pin/rm?arg=" + emptied}) // a new repository pins it
	mustCover(t)
	for i, tc := range slices.Concat(intercepted(), forwarded()) {
		t.Run(fmt.Sprintf("%03d %s", i, tc.path), func(t *testing.T) {
			var want answer
			if tc.like != refused { // Kubo would do it
				want = ask(t, kubo, tc.request)
			}
			got := ask(t, p.api, tc.request)
			if diff := tc.diff(want, got); diff != "" {
				t.Errorf("%s\nKubo:  %d %s %q\nproxy: %d %s %q", diff, want.status, want.trailer, cut(want.body), got.status, got.trailer, cut(got.body))
			}
		})
	}
}

// mustCover checks that all commands of the cluster and at least 30 forwarded ones are
// compared.
func mustCover(t *testing.T) {
	t.Helper()
	names := func(all []comparison) map[string]bool {
		out := map[string]bool{}
		for _, tc := range all {
			if name, _, _ := strings.Cut(tc.path, "?"); tc.like != refused && tc.method == "" && !strings.HasPrefix(name, "/") {
				out[name] = true
			}
		}
		return out
	}

	ours := names(intercepted())
	for _, name := range strings.Fields("add pin/add pin/rm pin/ls pin/update pin/verify repo/stat stats/repo repo/gc block/put dag/put dag/import id version") {
		if !ours[name] {
			t.Errorf("%s is not compared", name)
		}
	}

	theirs := names(forwarded())
	for name := range ours {
		delete(theirs, name)
	}

	if len(theirs) < 30 {
		t.Errorf("of the forwarded endpoints only %d are compared: %v", len(theirs), slices.Sorted(maps.Keys(theirs)))
	}
}

func TestEmbeddedNodeGivesSameResponsesAsKubo(t *testing.T) {
	answersLikeKubo(t, slices.Concat(embedded(), conversions(), blocksAndPaths()))
}

func TestEmbeddedNodeFilesGiveSameResponsesAsKubo(t *testing.T) {
	answersLikeKubo(t, slices.Concat(toFiles(), mutable()))
}

func answersLikeKubo(t *testing.T, all []comparison) {
	t.Helper()
	ref := kubotest.StartModel(t)
	p := startPeer(t, nil)
	kubo := urlOf(t, ref)
	ask(t, kubo, request{path: "pin/rm?arg=" + emptied})
	for i, tc := range all {
		t.Run(fmt.Sprintf("%03d %s", i, tc.path), func(t *testing.T) {
			want, got := ask(t, kubo, tc.request), ask(t, p.api, tc.request)
			if diff := tc.diff(want, got); diff != "" {
				t.Errorf("%s\nKubo:  %d %s %q\nproxy: %d %s %q", diff, want.status, want.trailer, cut(want.body), got.status, got.trailer, cut(got.body))
			}
		})
	}
}

func cut(s string) string { return s[:min(len(s), 1000)] }

func (tc comparison) diff(want, got answer) string {
	if tc.like == refused {
		if got.status != 403 || !strings.Contains(got.body, `"Message"`) {
			return "not refused"
		}
		return ""
	}
	if want.status >= 400 || want.trailer != "" { // the text of an error can differ
		succeeds := got.status < 400 && got.trailer == ""
		lacksCommand := got.status == 404 && want.status != 404
		if succeeds || lacksCommand {
			return "status"
		}
		if want.status >= 400 && want.status != got.status {
			return "kind of error"
		}
		return ""
	}
	if want.status != got.status {
		return "status"
	}

	for _, name := range comparedHeaders() {
		if !slices.Equal(want.header[name], got.header[name]) {
			return fmt.Sprintf("header %s: %q, want %q", name, got.header[name], want.header[name])
		}
	}

	if want.trailer != got.trailer {
		return "trailer"
	}
	switch tc.like {
	case head:
		return ""
	case shape:
		return diffShape(want.body, got.body)
	}

	if sorted(want.body) != sorted(got.body) || want.header["X-Stream-Output"] != nil && want.body != got.body {
		return "body"
	}
	return ""
}

// sorted sorts the lines of a body, and the keys of the JSON object that pin/ls returns.
func sorted(body string) string {
	var m struct{ Keys map[string]any }
	if json.Unmarshal([]byte(body), &m) == nil && m.Keys != nil {
		keys, _ := json.Marshal(m.Keys)
		return string(keys)
	}
	lines := strings.SplitAfter(body, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

func diffShape(want, got string) string {
	a, b := shapeOf(want), shapeOf(got)
	for _, k := range slices.Sorted(maps.Keys(a)) {
		if b[k] != a[k] && b[k] != "" {
			return fmt.Sprintf("%s: %s, want %s", k, b[k], a[k])
		}
		if b[k] == "" {
			return "no " + k
		}
	}
	return ""
}

// shapeOf returns the fields of JSON lines with their types.
func shapeOf(body string) map[string]string {
	out := map[string]string{}
	d := json.NewDecoder(strings.NewReader(body))
	for d.More() {
		var v any
		if err := d.Decode(&v); err != nil {
			out["."] = "not JSON"
			return out
		}
		note(out, ".", v)
	}
	return out
}

func note(out map[string]string, at string, v any) {
	switch v := v.(type) {
	case map[string]any:
		out[at] = "object"
		for k, x := range v {
			if strings.HasPrefix(k, "Qm") || strings.HasPrefix(k, "baf") || strings.HasPrefix(k, "12D") {
				k = "CID"
			}
			note(out, at+k+".", x)
		}
	case []any:
		out[at] = "array"
		for _, x := range v {
			note(out, at+"[]", x)
		}
	default:
		out[at] = fmt.Sprintf("%T", v)
	}
}

// intercepted are requests that the cluster answers.
func intercepted() []comparison {
	return []comparison{
		like(shape, "version"), like(shape, "version?number=true"), like(shape, "version?all=true"),
		get("version?number=perhaps"), like(shape, "id"), get("id?arg=nobody"),
		with("add?progress=true", file{"a.txt", "hello\n", false}), with("add", file{"a.txt", "hello\n", false}),
		with("add?quieter=true&pin=true", file{"a.txt", "hello\n", false}), with("add", file{"x", "1", false}, file{"y", "2", false}),
		with("add?wrap-with-directory=true", file{"x", "1", false}, file{"y", "2", false}), with("add?recursive=true", tree()...), with("add?cid-version=1", tree()...),
		with("add?cid-version=1&raw-leaves=false", file{"a", "v1", false}), with("add?hash=sha2-512", file{"a", "v1", false}),
		with("add?hash=blake3&cid-version=1", file{"a", "b3", false}), with("add?hash=nothing", file{"a", "b3", false}),
		with("add?chunker=size-10", file{"a", strings.Repeat("chunks", 20), false}), with("add?chunker=bogus", file{"a", "b", false}),
		with("add?trickle=true", file{"a", "trickled", false}), with("add?inline=true&inline-limit=64", file{"a", "tiny", false}),
		with("add?only-hash=true", file{"a", "never kept", false}), with("add?silent=true", file{"a", "silent", false}), with("add?pin=false", file{"a", "not pinned", false}),
		with("add?pin-name=called", file{"n", "named", false}), with("add?pin=false&pin-name=x", file{"n", "named2", false}),
		with("add?mode=420&mtime=1700000000", file{"m", "with mode", false}), with("add?nocopy=perhaps", file{"m", "x", false}), with("add?cid-version=two", file{"m", "x", false}),
		with("add?mode=-1", file{"m", "x", false}), with("add?to-files=/kept.txt", file{"kept.txt", "in files", false}), with("add?cid-version=7", file{"m", "x", false}),
		get("add"), with("add"), with("add?pin-name="+strings.Repeat("n", 300), file{"m", "x", false}),
		with("add?progress=true&chunker=size-100", file{"big", strings.Repeat("0123456789", 1000), false}),
		with("add?max-file-links=3&chunker=size-10", file{"l", strings.Repeat("links", 50), false}), with("add?cid-base=base58btc&cid-version=1", file{"a", "base", false}),
		with("add?empty-dirs=false", file{"e", "", true}), get("pin/add"), get("pin/add?arg=bogus"), get("pin/add?arg="), get("pin/add?arg=/ipfs/"), get("pin/add?arg=/nothing/x"),
		get("pin/add?arg=" + hello + "&recursive=perhaps"), get("pin/add?arg=" + hello), get("pin/add?arg=" + hello + "&name=again"),
		get("pin/add?arg=" + hello + "&recursive=false"), get("pin/add?arg=" + hello + "&arg=" + emptied), get("pin/add?arg=/ipfs/" + hello),
		like(shape, "pin/add?progress=true&arg="+hello),
		get("pin/add?arg=" + hello + "&arg=bogus"), get("pin/add?arg=" + hello + "&unheard=of"), get("pin/add?arg=" + hello + "&recursive=true&recursive=true"),
		get("pin/add?arg=" + hello + "&r=true&recursive=true"),
		get("pin/add/" + hello), get("pin/add?arg=" + hello + "&cid-base=base32"), get("pin/add?arg=" + hello + "&cid-base=nothing"),
		get("pin/add?arg=" + hello + "&name=" + strings.Repeat("n", 300)), with("pin/add", file{"stdin", hello + "\n" + emptied + "\n", false}), with("pin/add"),
		get("pin/add?arg=" + hello + "&name=again"), get("pin/ls?arg=" + hello), get("pin/ls?arg=" + hello + "&names=true"), get("pin/ls?arg=" + hello + "&type=recursive"),
		get("pin/ls?arg=" + hello + "&type=direct"), get("pin/ls?arg=" + hello + "&type=indirect"), get("pin/ls?type=recursive"), get("pin/ls?type=direct"),
		get("pin/ls?type=indirect"), get("pin/ls"), get("pin/ls?stream=true"), get("pin/ls?stream=true&names=true&type=recursive"), get("pin/ls?name=called"),
		get("pin/ls?name=called&stream=true"), get("pin/ls?name=nobody"), get("pin/ls?name=nobody&stream=true"), get("pin/ls?type=bogus"), get("pin/ls?arg=bogus"),
		get("pin/ls?arg=" + world), get("pin/ls?arg=" + hello + "&arg=" + world), get("pin/ls?arg=" + hello + "&arg=" + emptied), get("pin/ls?stream=perhaps"),
		get("pin/ls?quiet=true&type=recursive"), get("pin/ls?cid-base=base32&type=recursive"), get("pin/ls?arg=/ipfs/" + hello + "&stream=true"), get("pin/ls/" + hello),
		get("pin/ls/"), get("pin/ls?name=" + strings.Repeat("n", 300)), like(shape, "pin/ls?arg="+childOfD+"&type=all"),
		like(shape, "pin/ls?arg="+childOfD+"&type=indirect&stream=true"),
		get("pin/verify"), get("pin/verify?verbose=true"), get("pin/verify?verbose=true&quiet=true"), get("pin/verify?verbose=perhaps"),
		get("pin/update"), get("pin/update?arg=" + hello), get("pin/update?arg=" + hello + "&arg=" + emptied),
		get("pin/update?arg=bogus&arg=" + hello), get("pin/update?arg=" + hello + "&arg=" + hello), get("pin/rm?arg=" + emptied),
		get("pin/update?arg=" + hello + "&arg=" + emptied + "&unpin=false"), get("pin/rm?arg=" + emptied), get("pin/update?arg=" + hello + "&arg=" + emptied),
		get("pin/update?unpin=perhaps&arg=a&arg=b"), get("pin/rm"), get("pin/rm?arg=bogus"), get("pin/rm?arg=" + world), get("pin/rm?arg=" + emptied + "&recursive=false"),
		get("pin/rm?arg=" + emptied + "&recursive=perhaps"), get("pin/rm?arg=" + emptied), get("pin/rm?arg=" + emptied), get("pin/add?arg=" + emptied + "&recursive=false"),
		get("pin/ls?arg=" + emptied), get("pin/ls?type=direct"), get("pin/ls?type=direct&stream=true"), get("pin/add?arg=" + emptied), get("pin/ls?arg=" + emptied),
		get("pin/rm?arg=" + emptied + "&arg=" + world), get("pin/add?arg=" + emptied + "&recursive=false"), get("pin/rm?arg=" + emptied + "&recursive=false"),
		get("pin/update?arg=" + world + "&arg=" + hello + "&timeout=1s"), like(shape, "repo/stat"), like(shape, "repo/stat?size-only=true"), get("repo/stat?size-only=perhaps"),
		like(shape, "stats/repo"), like(shape, "repo/gc"), like(shape, "repo/gc?stream-errors=true"), get("repo/gc?silent=perhaps"), get("repo/gc?quiet=true"),
		with("block/put", file{"b", "raw block", false}), with("block/put?pin=true", file{"b", "pinned block", false}), with("block/put?cid-codec=dag-pb", file{"b", "x", false}),
		with("block/put?mhtype=sha2-512", file{"b", "x", false}), with("block/put?mhtype=nothing", file{"b", "x", false}), with("block/put?mhlen=x", file{"b", "x", false}),
		get("block/put"), with("block/put"), with("block/put?format=v0", file{"b", "\x0a\x02\x08\x01", false}), with("block/put", file{"b", "one", false}, file{"c", "two", false}),
		with("block/put?pin=perhaps", file{"b", "x", false}), with("block/put", file{"b", strings.Repeat("0123456789abcdef", 2<<16+1), false}),
		with("dag/put", file{"d", `{"a":1}`, false}), with("dag/put?pin=true", file{"d", `{"b":2}`, false}), with("dag/put", file{"d", `{`, false}),
		with("dag/put?store-codec=dag-json", file{"d", `{"a":1}`, false}), with("dag/put?store-codec=bogus", file{"d", `{"a":1}`, false}), get("dag/put"),
		with("dag/put?pin=perhaps", file{"d", `{}`, false}), with("dag/put?hash=sha2-512", file{"d", `{"a":1}`, false}),
		with("dag/put?input-codec=bogus", file{"d", `{"a":1}`, false}), get("pin/ls?type=recursive&names=true"), get("dag/import"),
		with("dag/import", file{"c", "not a car", false}), with("dag/import", file{"c", car, false}),
		with("dag/import?stats=true", file{"c", car, false}), with("dag/import?pin-roots=false", file{"c", car, false}),
		with("dag/import?silent=true", file{"c", car, false}), with("dag/import?local-only=true", file{"c", car, false}), with("dag/import", file{"c", car[:60], false}),
		{request{path: "dag/import", files: []file{{"c", carWithout, false}}}, shape}, with("dag/import?pin-roots=perhaps", file{"c", car, false}), with("dag/import"),
		get("pin/ls?type=recursive"), get("pin/add?arg=" + world + "&timeout=500ms"),
	}
}

// forwarded are requests that are forwarded to Kubo, and some that are refused.
func forwarded() []comparison {
	return []comparison{
		get("cat?arg=" + hello), get("cat"), get("cat?arg=bogus"), get("cat?arg=" + hello + "&offset=2"), get("cat?arg=" + hello + "&length=3"), get("cat?arg=" + hello + "&offset=-1"), get("cat?arg=" + emptied), get("cat?offset=x&arg=" + hello),
		get("cat?arg=" + world + "&timeout=500ms"),
		get("cat/" + hello), get("ls?arg=" + rootOfD), get("ls"), get("ls?arg=" + rootOfD + "&stream=true"), get("ls?arg=" + hello), get("ls?arg=" + rootOfD + "/nothing"), get("ls?arg=" + rootOfD + "/b&resolve-type=false"),
		like(head, "get?arg="+hello), like(head, "get?arg="+rootOfD+"&archive=true"), like(head, "get?arg="+hello+"&compress=true&compression-level=3"), get("get"),
		get("refs?arg=" + rootOfD), get("refs?arg=" + rootOfD + "&recursive=true&unique=true"), get("refs?arg=" + world + "&recursive=true&offline=true"), get("refs?arg=" + rootOfD + "&edges=true"), get("refs?max-depth=x&arg=" + rootOfD), get("refs"),
		get("resolve?arg=/ipfs/" + rootOfD + "/b"), get("resolve?arg=bogus"), get("resolve"), get("resolve?arg=/ipfs/" + rootOfD + "/nothing"), get("name/resolve?arg=nobody.invalid&timeout=1s"),
		get("block/get?arg=" + hello), get("block/get?arg=bogus"), get("block/get"), get("block/stat?arg=" + hello), get("block/stat?arg=" + world + "&offline=true"),
		get("dag/get?arg=" + rootOfD), get("dag/get?arg=" + rootOfD + "&output-codec=dag-cbor"), get("dag/get?arg=" + hello + "&output-codec=bogus"), get("dag/get"), get("dag/stat?arg=" + rootOfD + "&progress=false"), get("dag/resolve?arg=" + rootOfD + "/b"), get("dag/export?arg=" + rootOfD),
		like(shape, "swarm/peers"), like(shape, "swarm/addrs"), like(shape, "swarm/addrs/local"), get("swarm/connect?arg=bogus"), get("swarm/connect"), like(shape, "stats/bw"), like(shape, "bitswap/stat"), like(shape, "repo/version"), like(head, "commands"),
		get("cid/base32?arg=" + hello), get("cid/format?arg=" + hello + "&b=base64"), get("cid/codecs"), like(shape, "multibase/list"),
		like(shape, "refs/local"), like(shape, "bitswap/wantlist"), like(shape, "swarm/addrs/listen"), like(shape, "stats/bitswap"),
		like(shape, "cid/bases"), like(shape, "cid/hashes"), get("cid/inspect?arg=" + hello), like(shape, "log/ls"), get("pin/remote/service/ls"), like(head, "repo/ls"),
		with("multibase/encode?b=base32", file{"m", "text", false}), with("multibase/decode", file{"m", "bor2gk6du", false}),
		with("multibase/transcode?b=base58btc", file{"m", "bor2gk6du", false}),
		get("cat?arg=" + hello + "&length=x"),
		get("object/diff?arg=" + rootOfD + "&arg=" + rootOfD + "/b"), get("object/diff?arg=" + rootOfD), get("swarm/peering/ls"),
		get("files/ls"), get("files/ls?arg=/&long=true"), get("files/stat?arg=/"), get("files/mkdir?arg=/made"), get("files/mkdir?arg=/made"), get("files/cp?arg=/ipfs/" + hello + "&arg=/made/h"), get("files/read?arg=/made/h"), get("files/mv?arg=/made/h&arg=/made/i"),
		with("files/write?arg=/made/w&create=true", file{"w", "written", false}), get("files/read?arg=/made/w"), get("files/rm?arg=/made&recursive=true"), get("files/stat?arg=/made"), get("files/flush"), get("files/rm?arg=/nothing"),
		like(refused, "shutdown?x=1"), like(refused, "config/show"), like(refused, "config?arg=Datastore.StorageMax&arg=1MB"), get("key/list?l=false&ipns-base=nothing"), like(shape, "key/list"), like(refused, "key/gen?arg=x"), get("p2p/ls"), like(refused, "bootstrap/rm/all"), like(refused, "name/publish?arg="+hello),
		like(head, "diag/sys"), like(refused, "swarm/disconnect?arg=x"), like(refused, "block/rm?arg="+hello), get("nothing"), get("pin/nothing/more"), get("pubsub/ls"),
		get("/nothing"), get("version/deps"), get("bootstrap/list"), get("swarm/filters"), get("stats/dht"), like(head, "diag/cmds"),
		like(refused, "swarm/filters/add?arg=/ip4/10.0.0.0/ipcidr/8"), like(refused, "bootstrap/rm/x"), like(refused, "diag/cmds/clear"), like(refused, "repo/verify"),
		{request: request{method: "GET", path: "id"}}, {request: request{method: "HEAD", path: "id"}}, {request: request{method: "PUT", path: "pin/ls"}}, {request: request{method: "OPTIONS", path: "id"}}, {request: request{method: "DELETE", path: "pin/rm?arg=" + hello}},
		like(refused, "/api/v0/id/../config/show"), like(refused, "/api/v0//config/show"), get("/api/v0/pin%2Fls?arg=" + rootOfD),
	}
}

// embedded are requests that the embedded node answers.
func embedded() []comparison {
	return []comparison{
		like(shape, "version"), like(shape, "id"), with("add?progress=true", file{"a.txt", "hello\n", false}), with("add", tree()...), with("add?cid-version=1", tree()...),
		with("add?only-hash=true", file{"a", "not kept", false}), with("add?wrap-with-directory=true", file{"x", "1", false}, file{"y", "2", false}),
		with("add?chunker=size-10", file{"a", strings.Repeat("chunks", 20), false}), with("add"), get("add"), with("add?silent=true", file{"a", "silent", false}),
		with("add?pin=false", file{"a", "not pinned", false}), get("pin/ls?arg=QmYsrB37s9Zxy1SvJwcJPTw4qaA9v5iS51YQTVPnx9VbqD&type=recursive"),
		with("add?pin=false&pin-name=x", file{"n", "named2", false}), with("add?pin-name=called", file{"n", "named", false}),
		with("add?cid-version=two", file{"n", "named", false}), with("add?hash=sha2-512", file{"a", "v1", false}), with("add?hash=blake3&cid-version=1", tree()...),
		with("add?hash=nothing", file{"a", "b3", false}), with("add?hash=sha2-512&cid-version=0", file{"a", "v1", false}),
		with("add?fscache=true", file{"a", "fscached", false}), with("add?nocopy=true", file{"a", "x", false}),
		with("add?nocopy=true&raw-leaves=false", file{"a", "x", false}), with("add?nocopy=false", file{"a", "copied", false}),
		with("add?trickle=true&chunker=size-10&max-file-links=3", file{"a", strings.Repeat("trickled", 90), false}), with("add?trickle=true", tree()...),
		with("add?max-file-links=3&chunker=size-10", file{"l", strings.Repeat("links", 50), false}), with("add?inline=true&inline-limit=64", file{"a", "tiny", false}),
		with("add?inline=true", tree()...), with("add?inline=true&inline-limit=1000", file{"a", "tiny", false}),
		with("add?mode=420&mtime=1700000000&mtime-nsecs=5", file{"m", "with mode", false}), with("add?mode=420&mtime=1700000000", tree()...),
		with("add?mtime-nsecs=5", file{"m", "x", false}), with("add?mode=420&raw-leaves=true", file{"m", "x", false}),
		with("add?preserve-mode=true&preserve-mtime=true&cid-version=1", tree()...),
		with("add?empty-dirs=false", file{"e", "", true}, file{"e/in", "", true}, file{"e/f", "x", false}), with("add?empty-dirs=false", file{"none", "", true}),
		with("add?max-directory-links=2&max-hamt-fanout=8", file{"h", "", true}, file{"h/1", "1", false}, file{"h/2", "2", false}, file{"h/3", "3", false}),
		get("pin/ls?arg=" + hello), get("pin/ls?arg=" + rootOfD + "&type=recursive"), get("pin/ls?arg=" + world), get("pin/ls?type=bogus"), get("pin/ls?name=called&stream=true"),
		get("pin/ls?type=recursive"), like(shape, "pin/ls?arg="+childOfD), like(shape, "pin/ls?arg="+childOfD+"&type=indirect&stream=true"),
		get("pin/ls?arg=" + childOfD + "&type=recursive"), get("pin/ls?arg=" + world + "&type=indirect"), get("pin/ls?arg=" + hello + "&type=indirect"),
		get("pin/ls?type=all&name=nobody"), get("pin/add?arg=" + childOfD), get("pin/add?arg=/ipfs/" + rootOfD + "/b"),
		like(shape, "pin/add?progress=true&arg="+hello), get("pin/add?arg=" + hello + "&recursive=false"),
		get("pin/rm?arg=" + childOfD), get("pin/rm?arg=" + world),
		get("pin/verify?verbose=true"), get("pin/update?arg=" + hello + "&arg=" + childOfD), get("pin/add?arg=bogus"),
		get("pin/add?arg=/ipfs/" + rootOfD + "/nothing"), get("cat?arg=" + childOfD), get("cat?arg=" + rootOfD), get("cat?arg=" + rootOfD + "/b/c.txt"),
		get("cat?arg=" + rootOfD + "/nothing"), get("cat"), get("cat?arg=bogus"), get("cat?arg=" + childOfD + "&offset=2"), get("cat?arg=" + childOfD + "&length=3"),
		get("cat?offline=true&arg=" + childOfD), get("cat?offline=true&arg=" + world), get("get?offline=true&arg=" + world), get("ls?offline=true&arg=" + world),
		get("refs?offline=true&arg=" + world),
		get("block/get?offline=true&arg=" + world), get("block/stat?offline=true&arg=" + world), get("dag/get?offline=true&arg=" + world),
		get("dag/stat?offline=true&progress=false&arg=" + world),
		get("files/cp?offline=true&arg=/ipfs/" + world + "&arg=/absent"), get("files/stat?offline=true&arg=/ipfs/" + world), get("cat?arg=" + childOfD + "&offset=-1"),
		get("cat?arg=" + childOfD + "&offset=100"),
		get("cat?arg=" + childOfD + "&arg=" + rootOfD + "/a.txt&offset=1&length=6"), get("cat?offset=x&arg=" + hello), get("ls?arg=" + rootOfD),
		get("ls?arg=" + rootOfD + "&stream=true"), get("ls?arg=/ipfs/" + rootOfD + "/b"), get("ls?arg=" + childOfD), get("ls?arg=" + rootOfD + "/nothing"), get("ls"),
		get("ls?arg=" + rootOfD + "&arg=" + rootOfD + "/b"), like(head, "get?arg="+childOfD), get("get"), get("get?arg=bogus"),
		get("get?arg=" + childOfD + "&compress=true"), get("get?arg=" + childOfD + "&compress=true&compression-level=9"),
		like(head, "get?arg="+rootOfD+"&compress=true&archive=true"), get("get?arg=" + rootOfD + "&compress=true"),
		get("get?arg=" + childOfD + "&compress=true&compression-level=10"), get("get?arg=" + childOfD + "&compress=true&compression-level=0"),
		get("get?arg=" + childOfD + "&compression-level=x"), like(head, "get?arg="+rootOfD+"&archive=true"),
		get("refs?arg=" + rootOfD), get("refs?arg=" + rootOfD + "&recursive=true&unique=true"),
		get("refs?arg=" + rootOfD + "&edges=true&recursive=true"), get("refs?arg=" + rootOfD + "&recursive=true&max-depth=1"),
		get("refs?arg=" + rootOfD + "&edges=true&format=y"), get("refs"),
		get("refs?max-depth=x&arg=" + rootOfD), get("refs?arg=" + rootOfD + "&format=%3Csrc%3E%20%3Clinkname%3E"), get("resolve?arg=/ipfs/" + rootOfD + "/b"),
		get("resolve?arg=/ipfs/" + rootOfD + "/nothing"), get("resolve"), with("block/put", file{"b", "raw block", false}),
		with("block/put?mhtype=sha2-512&cid-codec=dag-cbor", file{"b", "\xa0", false}), with("block/put?mhtype=nothing", file{"b", "x", false}), get("block/put"),
		with("block/put?pin=true", file{"b", "pinned block", false}, file{"c", "another", false}), get("block/get?arg=" + childOfD), get("block/get"), get("block/get?arg=bogus"),
		get("block/stat?arg=" + rootOfD + "/b"), get("block/stat?arg=" + rootOfD + "&cid-base=base32"), get("dag/get?arg=" + rootOfD), get("dag/get?arg=" + childOfD),
		get("dag/get?arg=" + rootOfD + "&output-codec=dag-cbor"), get("dag/get?arg=" + rootOfD + "&output-codec=bogus"), get("dag/resolve?arg=" + rootOfD + "/b"),
		get("dag/stat?arg=" + rootOfD + "&progress=false"), get("dag/stat?arg=" + world + "&timeout=500ms"),
		get("dag/stat?arg=" + rootOfD + "&arg=" + rootOfD + "/b&arg=" + childOfD + "&progress=false"), get("dag/stat?arg=" + rootOfD + "&arg=bogus&progress=false"),
		with("dag/put", file{"d", `{"a":1}`, false}),
		with("dag/put?pin=true", file{"d", `{"b":2}`, false}), with("dag/put?store-codec=dag-json", file{"d", `{"a":1}`, false}),
		with("dag/put?store-codec=bogus", file{"d", `{"a":1}`, false}), get("dag/put"), with("dag/put?pin=perhaps", file{"d", `{}`, false}),
		with("dag/put?hash=sha2-512", file{"d", `{"a":1}`, false}), with("dag/put?hash=bogus", file{"d", `{}`, false}),
		with("dag/put?input-codec=bogus", file{"d", `{"a":1}`, false}), with("dag/put?input-codec=dag-pb", file{"d", "x", false}),
		with("dag/put", file{"d", `{"a":1}`, false}, file{"e", `{"a":2}`, false}), with("dag/put", file{"d", `{"a":1}`, false}, file{"e", `{"a":1} and more`, false}),
		with("dag/put?input-codec=raw&store-codec=raw", file{"d", "as it is", false}), with("dag/put?input-codec=json&store-codec=cbor", file{"d", `[1]`, false}),
		with("dag/put?store-codec=dag-pb", file{"d", `{"Links":[]}`, false}), with("dag/put?store-codec=dag-pb", file{"d", `{"a":1}`, false}),
		with("dag/put", file{"d", `{"a":1} and more`, false}), with("dag/put?store-codec=bitcoin-block", file{"d", `{}`, false}),
		with("dag/put", file{"d", `{"l":{"/":"` + childOfD + `"}}`, false}), with("dag/put?store-codec=raw", file{"d", `1`, false}), with("dag/put"),
		with("dag/put?input-codec=", file{"d", `{}`, false}),
		with("dag/put?hash=identity", file{"d", `{}`, false}), get("dag/import"), with("dag/import", file{"c", "not a car", false}), with("dag/import", file{"c", car, false}),
		with("dag/import?stats=true", file{"c", car, false}),
		with("dag/import?pin-roots=false", file{"c", car, false}), with("dag/import?silent=true", file{"c", car, false}),
		with("dag/import?local-only=true", file{"c", car, false}), with("dag/import?local-only=true&pin-roots=true", file{"c", car, false}), with("dag/import", file{"c", car[:60], false}),
		with("dag/import", file{"c", car[:len(car)-2], false}), {request{path: "dag/import", files: []file{{"c", carWithout, false}}}, shape},
		with("dag/import", file{"c", carWithout, false}), with("dag/import", file{"c", car[:len(car)-1] + "!", false}),
		with("dag/import?pin-roots=perhaps", file{"c", car, false}), with("dag/import"),
		with("dag/import?stats=true", file{"c", car, false}, file{"d", carOf(`{"a":3}`, `{"b":4}`), false}),
		with("dag/import", file{"c", carOf(`{"big":"` + strings.Repeat("0123456789abcdef", 2<<16+1) + `"}`), false}), get("pin/ls?type=recursive"), like(shape, "refs/local"),
		get("refs/local?cid-base=bogus"), get("swarm/peers"),
		like(shape, "swarm/addrs"), like(shape, "swarm/addrs/local"), get("swarm/connect"), like(refused, "config/show"), like(shape, "repo/stat"), get("dag/export?arg=" + rootOfD),
		get("dag/export?arg=" + rootOfD + "/b"), get("dag/export?arg=" + childOfD + "&progress=true"),
		get("dag/export?arg=" + rootOfD + "&local-only=true"), get("dag/export?arg=" + rootOfD + "&offline=true"),
		get("dag/export?arg=" + rootOfD + "&local-only=true&offline=false"), get("dag/export?arg=" + world + "&local-only=true"),
		get("dag/export?arg=" + world + "&offline=true"), get("dag/export?arg=" + world + "&timeout=500ms"),
		get("dag/export"), get("dag/export?arg=bogus"),
		get("dag/export?arg=" + rootOfD + "/nothing"),
		get("dag/export?local-only=perhaps&arg=" + rootOfD), get("dag/export?arg=" + twice), get("dag/export?arg=" + inlined),
		get("dag/export?arg=" + inlined + "&local-only=true"), get("dag/export?arg=" + linking), like(head, "commands"),
		get("repo/version"), get("repo/version?quiet=true"), like(shape, "repo/ls"),
		get("pin/remote/service/ls"), get("repo/gc?silent=true"), like(shape, "log/ls"),
	}
}

// blocksAndPaths are requests with paths into dag-cbor data, and about single blocks.
func blocksAndPaths() []comparison {
	doc := `{"dir":{"/":"` + rootOfD + `"},"in":{"list":[7,{"/":"` + childOfD + `"}]}}`
	node, _ := ipld.Decode([]byte(doc), dagjson.Decode)
	data, _ := ipld.Encode(node, dagcbor.Encode)
	sum := func(codec uint64, data string) string {
		k, _ := cid.V1Builder{Codec: codec, MhType: multihash.SHA2_256}.Sum([]byte(data))
		return k.String()
	}
	root := sum(cid.DagCBOR, string(data))
	loose := sum(cid.Raw, "loose")
	direct := sum(cid.Raw, "direct")
	all := []comparison{get("nothing"), get("pin/nothing"), like(head, "version/deps"), with("add", tree()...), with("dag/put", file{"d", doc, false})}
	for _, command := range []string{"resolve?", "dag/get?", "dag/resolve?", "dag/stat?progress=false&", "dag/export?", "block/stat?", "cat?", "ls?", "refs?"} {
		for _, path := range []string{"", "/in", "/in/list/0", "/in/list/1", "/in/list/2", "/dir/b", "/dir/b/c.txt", "/nothing"} {
			all = append(all, get(command+"arg=/ipfs/"+root+path))
		}
	}

	for _, command := range strings.Fields("resolve dag/get dag/resolve block/stat cat refs files/stat pin/add pin/ls pin/rm") {
		for _, address := range []string{"ipfs://" + childOfD, "IPFS:" + rootOfD + "/a.txt", "ipfs://bogus"} {
			all = append(all, get(command+"?arg="+address))
		}
	}

	for _, format := range []string{"v0", "protobuf", "cbor", "raw", "dag-pb", "nothing", "v0&mhtype=sha2-512", "raw&cid-codec=dag-cbor"} {
		all = append(all, with("block/put?format="+format, file{"b", "\x0a\x04\x08\x02\x18\x00", false}))
	}
	return append(all, get("pin/add?arg="+root+"/in/list/1"), get("pin/rm?arg="+root+"/in/list/1"), get("pin/add?arg="+root+"/in"), get("pin/rm?arg="+root+"/in"),
		with("add?chunker=size-3&raw-leaves=true&pin=false", file{"f", "abcdefgh", false}), get("ls?arg="+sum(cid.Raw, "abc")), get("ls?stream=true&arg="+childOfD),
		with("block/put", file{"b", "loose", false}, file{"c", "direct", false}), get("pin/add?recursive=false&arg="+direct),
		get("block/rm"), get("block/rm?arg=bogus"), get("block/rm?arg="+rootOfD), get("block/rm?arg="+direct+"&arg="+loose), get("block/stat?offline=true&arg="+loose),
		get("block/rm?arg="+loose), get("block/rm?force=true&arg="+loose), get("block/rm?force=true&quiet=true&arg="+loose), get("block/rm?force=true&arg="+direct))
}

// toFiles are adds with --to-files, and requests that check the result.
func toFiles() []comparison {
	a, b := file{"a.txt", "hello\n", false}, file{"b.txt", "another\n", false}
	return []comparison{
		with("add?to-files=/", a), with("add?to-files=/", a), with("add?to-files=/a.txt/", a), with("add?to-files=/none/", a), with("add?to-files=/x/y", a),
		with("add?to-files=x", a),
		with("add?to-files=", b),
		with("add?to-files=/un", file{"", "x", false}), with("add?to-files=/named", a),
		with("add?to-files=/two", a, b), with("add?to-files=/a&wrap-with-directory=true", a), with("add?to-files=/a&only-hash=true", a), with("add?to-files=/silent&silent=true", a), with("add?to-files=/silent&silent=true", a),
		get("files/mkdir?arg=/dir"), with("add?to-files=/dir/", a, b), with("add?to-files=/dir/", tree()...), with("add?to-files=/loose&pin=false", file{"l", "loose", false}),
		with("add?to-files=/"+hello+"/", file{hello, "hello\n", false}), with("add?to-files=/", file{hello, "hello\n", false}), get("files/ls?long=true"),
		get("files/ls?arg=/dir&long=true"), get("files/read?arg=/loose"),
		get("files/stat?arg=/&with-local=true"), get("files/stat?arg=/dir/d&with-local=true"), with("add?chunker=size-10", file{"a", strings.Repeat("chunks", 20), false}),
		get("files/stat?with-local=true&arg=/ipfs/" + twice), get("files/stat?with-local=true&arg=/none"), get("pin/ls"),
		get("pin/ls?stream=true"), get("pin/ls?type=indirect"), get("pin/ls?type=indirect&stream=true"), get("pin/ls?type=indirect&cid-base=base32"),
		like(shape, "pin/ls?arg="+childOfD), like(shape, "pin/ls?arg="+childOfD+"&type=indirect&stream=true"), like(shape, "pin/ls?arg="+childOfD+"&type=all&names=true"),
		get("pin/ls?arg=" + childOfD), get("pin/ls?arg=" + childOfD + "&type=indirect&stream=true"), get("pin/ls?arg=" + childOfD + "&type=all&names=true"),
		get("pin/ls?arg=" + rootOfD + "/b&cid-base=base32"),
	}
}

// mutable are requests for `ipfs files`.
func mutable() []comparison {
	long := strings.Repeat("0123456789", 30000)
	return []comparison{
		with("add?pin=false", file{"a", "not pinned", false}), get("files/cp?arg=/ipfs/QmYsrB37s9Zxy1SvJwcJPTw4qaA9v5iS51YQTVPnx9VbqD&arg=/loose"), get("files/read?arg=/loose"),
		with("add", tree()...), get("files/ls"), get("files/ls?arg=/&long=true"), get("files/stat?arg=/"), get("files/stat"),
		get("files/stat?arg="), get("files/stat?arg=made"), get("files/stat?arg=/none"),
		get("files/stat?arg=/&hash=true"), get("files/stat?arg=/&hash=true&size=true"),
		get("files/stat?arg=/ipfs/" + rootOfD), get("files/stat?arg=/ipfs/" + rootOfD + "/a.txt"), get("files/stat?arg=/ipfs/" + rootOfD + "/none"),
		get("files/stat?arg=/&cid-base=base32"),
		get("files/stat?arg=/ipfs/bogus"), get("files/mkdir?arg=/made"), get("files/mkdir?arg=/made"), get("files/mkdir?arg=/made&parents=true"), get("files/mkdir"),
		get("files/mkdir?arg=made"),
		get("files/mkdir?arg=/"), get("files/mkdir?arg=/a/b/c"), get("files/mkdir?arg=/a/b/c&parents=true"),
		get("files/mkdir?arg=/a/b/d/&flush=false"), get("files/mkdir?arg=/v1&cid-version=1"),
		get("files/mkdir?arg=/v1/below"),
		get("files/mkdir?arg=/sha&hash=sha2-512"), get("files/mkdir?arg=/bad&hash=bogus"), get("files/mkdir?arg=/bad&cid-version=7"), get("files/mkdir?arg=/bad&cid-version=x"), get("files/mkdir?arg=/bad&parents=perhaps"),
		get("files/stat?arg=/"), get("files/cp?arg=/ipfs/" + rootOfD + "&arg=/made/d"), get("files/cp?arg=/ipfs/" + rootOfD + "/a.txt&arg=/made/"),
		get("files/cp?arg=/ipfs/" + rootOfD + "/a.txt&arg=/made/"),
		get("files/cp?arg=/ipfs/" + rootOfD + "/b/c.txt&arg=/made/a.txt&force=true"), get("files/cp?arg=/ipfs/" + rootOfD + "&arg=/made/d&force=true"), get("files/cp?arg=/made/d/b&arg=/b"),
		get("files/cp?arg=/none&arg=/b2"), get("files/cp?arg=/made"), get("files/cp"),
		get("files/cp?arg=/made&arg=/x/y/z"), get("files/cp?arg=/made&arg=/x/y/z&parents=true"), get("files/cp?arg=bogus&arg=/b2"), get("files/cp?arg=/ipfs/bogus&arg=/b2"),
		get("files/cp?arg=/made&arg=/b/c.txt/in"), with("dag/put", file{"d", `{"a":1}`, false}),
		get("files/cp?arg=/ipfs/bafyreihltcnuuyqp2jm24aqydpnlj7b6w3ogwrplomrjtg5rifv44mmjey&arg=/object"), get("files/ls?arg=/made"), get("files/ls?arg=/made&long=true"),
		get("files/ls?arg=/made/a.txt"), get("files/ls?arg=/made/a.txt&long=true"),
		get("files/ls?arg=/made/a.txt&long=true&cid-base=base32"), get("files/ls?arg=/none"), get("files/ls?arg=/made/a.txt/in"),
		get("files/ls?arg=made"),
		get("files/ls?arg=/made&long=perhaps"),
		get("files/ls?arg=/made/&U=true"), get("files/ls/none"), get("files/stat?arg=/"), get("files/read?arg=/made/a.txt"), get("files/read?arg=/made"),
		get("files/read?arg=/none"), get("files/read"), get("files/read?arg=/made/a.txt&offset=2"), get("files/read?arg=/made/a.txt&offset=2&count=2"),
		get("files/read?arg=/made/a.txt&offset=100"),
		get("files/read?arg=/made/a.txt&offset=-1"),
		get("files/read?arg=/made/a.txt&count=-1"), get("files/read?arg=/made/a.txt&count=0"), get("files/read?arg=/made/a.txt&offset=x"),
		get("files/mv?arg=/made/a.txt&arg=/moved"), get("files/mv?arg=/none&arg=/moved"), get("files/mv?arg=/moved&arg=/made/"), get("files/mv?arg=/made/moved&arg=/x/none/moved"),
		get("files/mv?arg=/x/y&arg=/made"), get("files/mv?arg=/made"), get("files/mv?arg=/made/moved&arg=/b/c.txt"), get("files/stat?arg=/"),
		with("files/write?arg=/w", file{"w", "text", false}), with("files/write?arg=/w&create=true", file{"w", "text", false}),
		with("files/write?arg=/w&offset=2", file{"w", "XY and more", false}), get("files/read?arg=/w"),
		with("files/write?arg=/w&truncate=true&count=3", file{"w", "shorter", false}), get("files/read?arg=/w"),
		with("files/write?arg=/w&offset=10", file{"w", "after a gap", false}), get("files/stat?arg=/w"), with("files/write?arg=/p/q/w&create=true", file{"w", "text", false}),
		with("files/write?arg=/p/q/w&create=true&parents=true", file{"w", "text", false}), with("files/write?arg=/made", file{"w", "text", false}), get("files/write?arg=/w"),
		with("files/write", file{"w", "text", false}), with("files/write?arg=/w&offset=-1", file{"w", "x", false}),
		with("files/write?arg=/w&count=-1", file{"w", "x", false}), with("files/write?arg=w&create=true", file{"w", "x", false}),
		with("files/write?arg=/raw&create=true&raw-leaves=true", file{"w", long, false}), with("files/write?arg=/one&create=true&cid-version=1", file{"w", long, false}),
		with("files/write?arg=/long&create=true", file{"w", long, false}), with("files/write?arg=/long&offset=299990", file{"w", long, false}),
		with("files/write?arg=/v1/w&create=true", file{"w", "text", false}),
		with("files/write?arg=/w&hash=bogus", file{"w", "x", false}), with("files/write?arg=/made/d/a.txt/in&create=true", file{"w", "x", false}),
		get("files/stat?arg=/long"), get("files/stat?arg=/raw"), get("files/stat?arg=/one"), get("files/read?arg=/long&offset=299980&count=30"), get("files/stat?arg=/"),
		get("files/chcid?arg=/made&cid-version=1"),
		get("files/chcid?arg=/made"), get("files/chcid?arg=/none&cid-version=1"), get("files/chcid?arg=/w&cid-version=1"), get("files/chcid?arg=/&cid-version=1"),
		get("files/chcid"),
		get("files/chcid?arg=/made&hash=bogus"), get("files/stat?arg=/made"), get("files/chmod?arg=0640&arg=/w"), get("files/chmod?arg=worse&arg=/w"), get("files/chmod?arg=0640&arg=/none"),
		get("files/chmod?arg=0640"), get("files/touch?arg=/w&mtime=1700000000"), get("files/touch?arg=/w&mtime=1700000000&mtime-nsecs=5"), get("files/touch?arg=/none"),
		get("files/stat?arg=/w"), get("files/flush"), get("files/flush?arg=/made"), get("files/flush?arg=/none"),
		get("files/flush?cid-base=base32"), get("files/rm?arg=/w"), get("files/rm?arg=/w"),
		get("files/rm?arg=/w&force=true"), get("files/rm?arg=/made"), get("files/rm?arg=/&recursive=true"),
		get("files/rm?arg=/p&arg=/none&arg=/b&recursive=true"), get("files/rm"),
		get("files/rm?arg=w"), get("files/rm?arg=/made/&recursive=true"),
		get("files/rm?arg=/x&flush=false"),
		get("files/rm?arg=/x&force=true"), get("files/rm?arg=/none/none&force=true"), get("files/ls?long=true"), get("files/stat?arg=/"), get("files/chroot"),
	}
}

// conversions are requests that convert CIDs and other texts.
func conversions() []comparison {
	const key, v1 = "12D3KooWD574a2DQRaK9qh1xogiMM6EXHZK2uxGQQ7Ntrxz4MqrZ", "bafkreig5aheoyibfuhvt2tutayi2ek7jfqsu5yatmwizataw7qnf4ztrkq"
	text := file{"m", "text", false}
	encoded := file{"m", "bor2gk6du", false}
	return []comparison{
		get("cid/base32?arg=" + hello), get("cid/base32?arg=" + hello + "&arg=bogus&arg=" + v1), get("cid/base32"), with("cid/base32", file{"stdin", hello + "\n", false}),
		get("cid/format?arg=" + hello), get("cid/format?arg=" + hello + "&b=base64"), get("cid/format?v=0&arg=" + hello), get("cid/format?v=0&arg=" + v1), get("cid/format?v=1&arg=" + hello), get("cid/format?v=2&arg=" + hello), get("cid/format?v=0&b=base32&arg=" + hello), get("cid/format?v=0&mc=raw&arg=" + hello),
		get("cid/format?mc=dag-cbor&arg=" + hello), get("cid/format?mc=bogus&arg=" + hello), get("cid/format?b=bogus&arg=" + hello), get("cid/format?f=none&arg=" + hello), get("cid/format?f=&arg=" + hello), get("cid/format?f=%25b%20%25v%20%25c%20%25h%20%25L%20%25m%20%25M&arg=" + v1), get("cid/format?f=%25q&arg=" + hello), get("cid/format"),
		get("cid/inspect?arg=" + hello), get("cid/inspect?arg=" + v1), get("cid/inspect?arg=" + key), get("cid/inspect?arg=bogus"), get("cid/inspect?arg=k51qzi5uqu5dkj4kpirg0vrq21gzevdf2xhhbuvxoyfz2hf56sfwj9orhkyqdc"), get("cid/inspect?arg=bafyaadakbieaeeqeoruw46iyaq"), get("cid/inspect"),
		get("cid/codecs"), like(shape, "cid/codecs?supported=true"), like(shape, "cid/bases"), like(shape, "cid/hashes"), like(shape, "multibase/list"), get("cid/codecs?numeric=perhaps"),
		with("multibase/encode", text), with("multibase/encode?b=base32", text), with("multibase/encode?b=bogus", text), with("multibase/encode?b=", text), get("multibase/encode"), with("multibase/encode"), with("multibase/encode", file{"m", "", false}),
		with("multibase/decode", encoded), with("multibase/decode", text), with("multibase/decode", file{"m", "", false}), with("multibase/transcode?b=base58btc", encoded), with("multibase/transcode", encoded), with("multibase/transcode", text), get("multibase/decode"),
	}
}
