package httpapi

import (
	"encoding"
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// endpointDoc documents an endpoint. The reply and the body are values of the types that
// the endpoint sends and expects.
type endpointDoc struct {
	summary string
	reply   any
	body    any
}

type (
	linesOf[T any] struct{} // one JSON object per line
	settings       map[string]string
	multipartBody  struct{}
	ndjson         struct{}
	file           struct{}
)

var endpointDocs = map[string]endpointDoc{
	"GET /health":                    {"List the current problems of this peer. Without a token, the response contains only their codes and severities. Without an Accept header, it is 204, as in ipfs-cluster.", api.Health{}, nil},
	"GET /version":                   {"Return the version of the daemon.", api.Version{}, nil},
	"GET /metrics":                   {"Return metrics for Prometheus.", file{}, nil},
	"GET /id":                        {"Describe this peer and its cluster.", api.Peer{}, nil},
	"GET /health/graph":              {"Show which members are connected, as far as this peer knows.", api.Graph{}, nil},
	"GET /health/alerts":             {"List the current problems of this peer in the format of ipfs-cluster.", []api.Alert{}, nil},
	"GET /events":                    {"List what has happened, the oldest event first.", linesOf[health.Event]{}, nil},
	"GET /history":                   {"Return the size and the safety of the collection for each hour of the last weeks, the oldest first. The last element describes the present.", []pinset.Sample{}, nil},
	"GET /monitor/metrics":           {"List the names of the metrics in /monitor/metrics/{name}.", []string{}, nil},
	"GET /monitor/metrics/{name}":    {"Return the latest value of a metric for each member, as that member reported it.", []api.Metric{}, nil},
	"GET /agreement":                 {"Show whether the members have the same pins.", pinset.Agreement{}, nil},
	"GET /peers":                     {"List the members.", linesOf[api.Peer]{}, nil},
	"DELETE /peers/{id}":             {"Remove a member from the cluster. If it is this peer, the peer leaves.", nil, nil},
	"POST /peers/{id}/drain":         {"Make a member hand over its copies to other members and take no new ones.", nil, nil},
	"POST /peers/{id}/undrain":       {"Give a draining member its share of the pins again.", nil, nil},
	"POST /peers/{id}/role":          {"Change the role of a member. This peer must be an admin.", nil, nil},
	"POST /peers/{id}/replace":       {"Make another member take over the copies of this one. The old member then drains.", nil, nil},
	"POST /peers/{id}/tunnel":        {"Connect to the IPFS proxy of a member. The request must contain the header Upgrade: pinfold-tunnel. After the response 101, the connection speaks Kubo's RPC API, with the rights that the member has given to this peer.", nil, nil},
	"GET /network":                   {"Describe how this peer is connected to the Internet and to the other members.", pinset.Connectivity{}, nil},
	"GET /capacity":                  {"Return the disk space of all members together.", pinset.Capacity{}, nil},
	"GET /disk":                      {"Return the disk usage of this peer's IPFS node.", pinset.RepoStat{}, nil},
	"GET /policy":                    {"Return the cluster's policy.", []pinset.Rule{}, nil},
	"POST /policy":                   {"Change keys of the cluster's policy. If one of the values is invalid, nothing changes.", []pinset.Rule{}, settings{}},
	"GET /overview":                  {"Tell whether all items (pinned CIDs) have their copies, and what is missing if they do not.", pinset.Overview{}, nil},
	"GET /items":                     {"Return one page of the list of items (pinned CIDs).", pinset.ItemPage{}, nil},
	"GET /items/{cid}":               {"Return the state of an item.", pinset.Item{}, nil},
	"GET /pins":                      {"Show which members hold each CID.", linesOf[api.Status]{}, nil},
	"GET /pins/{path}":               {"Show which members hold a CID.", api.Status{}, nil},
	"POST /pins/{path}":              {"Pin a CID, or a file or directory by its path. The response is sent when the pin is on this peer's disk.", api.Pin{}, nil},
	"DELETE /pins/{path}":            {"Remove one owner's pin. The error is 507 if too many pins are removed within ten minutes.", api.Pin{}, nil},
	"POST /pins/{cid}/recover":       {"Retry a failed pin at once.", api.Status{}, nil},
	"POST /pins/recover":             {"Retry all failed pins at once, and list the CIDs that are not settled yet.", linesOf[api.Status]{}, nil},
	"GET /queue":                     {"List what this peer is fetching, and what it will fetch next.", pinset.Queue{}, nil},
	"GET /removed":                   {"List removed pins that can be restored, the latest removal first.", linesOf[pinset.Removed]{}, nil},
	"POST /removed/restore":          {"Pin removed pins again.", linesOf[api.Pin]{}, nil},
	"GET /merges":                    {"List merges of concurrent changes, the latest first.", []pinset.Merge{}, nil},
	"GET /allocations":               {"List the pins.", linesOf[api.Pin]{}, nil},
	"GET /allocations/{cid}":         {"Return one owner's pin of a CID, and the members that are assigned to it.", api.Pin{}, nil},
	"GET /allocations/{cid}/explain": {"Explain why certain members hold a CID.", pinset.Explanation{}, nil},
	"GET /allocations/{cid}/receipt": {"Return a signed document that proves which members hold a CID. Its format is described in docs/protocol.md.", pinset.SignedReceipt{}, nil},
	"GET /plan":                      {"Predict the effect of changes to the members or the policy. Nothing changes.", pinset.Plan{}, nil},
	"GET /balance":                   {"Show how evenly the members are filled.", pinset.Balance{}, nil},
	"GET /state":                     {"Describe this peer's replicated state.", pinset.StateInfo{}, nil},
	"POST /state/compact":            {"Propose a new epoch, in which a snapshot replaces the older history. The response does not wait for it.", nil, nil},
	"GET /state/export":              {"Export all pins. The first line is an ExportHead, the last one an ExportEnd, and every other line a Pin.", linesOf[api.Pin]{}, nil},
	"POST /state/import":             {"Import an export of pinfold or ipfs-cluster. Importing it twice changes nothing.", pinset.Import{}, ndjson{}},
	"GET /audit":                     {"Compare what the members reported earlier with what they report now.", pinset.Audit{}, nil},
	"GET /deficit":                   {"List the CIDs that have too few copies, according to the latest reports of the members.", linesOf[api.Status]{}, nil},
	"GET /mirrors":                   {"List the members that hold extra copies of all pins of another member.", []pinset.Mirror{}, nil},
	"POST /mirrors/{of}":             {"Make this peer hold copies of all pins of another member.", nil, nil},
	"DELETE /mirrors/{of}":           {"Stop mirroring a member.", nil, nil},
	"POST /add":                      {"Add files and pin them. The response begins while the request is still being sent.", linesOf[api.Added]{}, multipartBody{}},
	"GET /data/{path}":               {"Return a file, a tar archive, or the entries of a directory.", file{}, nil},
	"POST /ipfs/gc":                  {"Collect garbage on this peer's IPFS node. The response is that of ipfs-cluster.", file{}, nil},
	"POST /ipfs/verify":              {"Check all blocks on this peer's IPFS node, and list the damaged ones. The embedded IPFS node fetches these again from other members.", file{}, nil},
	"POST /cluster/join":             {"Join a cluster. The current one must have no pins and no other members. The daemon then restarts.", api.Joined{}, api.Join{}},
	"POST /cluster/invite":           {"Create an invite. Its text is secret.", pinset.Invite{}, nil},
	"POST /cluster/leave":            {"Leave the cluster. The daemon then exits.", pinset.LeaveResult{}, nil},
	"GET /config":                    {"List the daemon's effective settings.", []api.Setting{}, nil},
	"POST /config":                   {"Change settings of the running daemon. If one of them is invalid, nothing changes.", api.SettingsChanged{}, settings{}},
	"POST /pause":                    {"Stop new fetches on this peer.", nil, nil},
	"POST /resume":                   {"Allow new fetches again.", nil, nil},
	"GET /links":                     {"List the peers of other clusters that may use this cluster as their IPFS node, and the cluster that this peer uses.", pinset.ClusterLinks{}, nil},
	"GET /tree":                      {"List this cluster, and the clusters that its members use as their IPFS nodes.", []pinset.TreeCluster{}, nil},
	"POST /links":                    {"Create a link, with which a peer of another cluster can use this cluster as its IPFS node.", pinset.Invite{}, api.LinkRequest{}},
	"DELETE /links/{name}":           {"Remove a link. Its pins stay.", nil, nil},
	"POST /login-links":              {"Create links to the web page, one for each address of this peer. Each link lets one browser log in.", []string{}, nil},
	"GET /tokens":                    {"List the API tokens, the oldest first.", []api.Token{}, nil},
	"POST /tokens":                   {"Create an API token. Its text cannot be read again later.", api.MadeToken{}, api.NewToken{}},
	"DELETE /tokens/{id}":            {"Revoke an API token.", nil, nil},
}

// parameterDocs documents the parameters by name. An entry for one endpoint has a name such
// as "GET /audit since". The options of a pin are documented in pinset.Pin.
var parameterDocs = map[string]string{
	"adopt":               "boolean: whether to hand over a pin of the IPFS node's owner to the cluster; this needs scope admin",
	"after":               "integer: only events with a higher ID",
	"all":                 "boolean: restore all removed pins; required if no other parameter selects pins",
	"allocations":         "boolean: whether to include the assigned members; true by default",
	"batch":               "integer: number of removals that the client is about to make; the limit on mass removal is checked for all of them at the first one",
	"before":              "only pins that were created before this time, in the same format as since",
	"by":                  "peer ID of the new member",
	"challenge":           "integer: how many random pins to test by requesting blocks from the members that report them, from 0 to 1000",
	"chunker":             "how to split files into blocks, as in Kubo, such as size-262144",
	"cid":                 "a CID of version 0 or 1",
	"cid-version":         "integer: 0 or 1",
	"cids":                "only these CIDs, separated by commas",
	"cursor":              "value of the trailer Pinfold-Cursor of an earlier list with the same parameters; the new list continues there",
	"dry-run":             "boolean: change nothing, and return what would happen",
	"encoding":            "json",
	"expire-in":           "time after which the pin expires, such as 48h, or 0 for never",
	"force":               "boolean: ignore the limit on mass removal",
	"for":                 "how long, as in 2h; without this parameter until POST /resume",
	"format":              "unixfs",
	"hash":                "hash function, such as sha2-256 or blake3; all but sha2-256 imply cid-version=1",
	"follow":              "boolean: keep the response open, and send a line of JSON whenever the answer has changed",
	"hidden":              "boolean: ignored, because pinfold adds all files that it receives",
	"id":                  "peer ID of a member",
	"if":                  "changes, separated by commas: join:SIZE[@SITE], leave:NAME, drain:NAME, give:NAME=SIZE, mirror:NAME=OTHER, replication=N",
	"layout":              "balanced or trickle",
	"limit":               "integer: maximum length of the list; if it is longer, the trailer Pinfold-Cursor contains a cursor for the rest",
	"local":               "boolean: show only this peer",
	"merge":               "boolean: if the CID is already pinned, change only the options in the request; an empty value clears an option",
	"name":                "name of the pins, or its beginning followed by an asterisk",
	"no-pin":              "boolean: do not pin, so the next garbage collection removes the data",
	"nocopy":              "boolean: only false",
	"of":                  "name or peer ID of the mirrored member, or * for all pins in the cluster",
	"only-hash":           "boolean: compute the CIDs without storing anything",
	"owner":               "owner of the pins; empty for the default owner",
	"path":                "CID, or ipfs/CID/name/name",
	"pin":                 "boolean: false means the same as no-pin=true",
	"pin-name":            "same as name",
	"pin-update":          "CID of another pin of the same owner; the new pin takes over its options, except those in the request",
	"prefix":              "only pins whose names begin with this text",
	"progress":            "boolean: report the progress of each file",
	"quiet":               "boolean: no effect",
	"quieter":             "boolean: no effect",
	"raw-leaves":          "boolean: as in Kubo",
	"ready":               "boolean: respond with 503 if one of the problems is an error",
	"recursive":           "boolean: no effect",
	"replace":             "boolean: replace existing pins whose options differ",
	"replication":         "integer: number of copies, or -1 for a copy on every member",
	"replication-max":     "integer: number of copies that the cluster makes",
	"replication-min":     "integer: number of copies below which the pin is reported as short",
	"role":                "admin, writer, keeper, observer or default",
	"severity":            "only events that are at least as severe: info, warning or error",
	"shard":               "boolean: only false",
	"shard-size":          "integer: no effect",
	"silent":              "boolean: no effect",
	"since":               "only pins that were created since this time, such as 2027-01-31T12:00:00Z, or 2h for the last two hours",
	"sort":                "cid, name or date",
	"status":              "only pins whose CID has one of these statuses on a member; the values are those of the parameter filter of GET /pins",
	"stream-channels":     "boolean: if false, respond with one JSON array at the end; true by default",
	"tags":                "only pins with all of these tags, separated by commas",
	"unpin":               "boolean: remove the pin in pin-update when enough members hold the new one",
	"wait":                "when to respond, separated by commas: accepted (the default), seen:N when N members know the pin, pinned:N when N members hold it, or pinned when enough members hold it",
	"wait-timeout":        "maximum time to wait, such as 90s; two minutes by default",
	"wrap-with-directory": "boolean: put the files into a directory",

	"GET /items search":                "words that the name contains, in upper or lower case, or a CID, or at least its first eight characters",
	"GET /items state":                 "only items in one of these states, separated by commas: safe, fetching, waiting, short, failed, lost",
	"GET /items here":                  "boolean: only items that this computer has",
	"GET /items holder":                "peer ID of a member; only items that this member has",
	"GET /items peer":                  "peer ID of a member; only items with a missing copy that this member should have",
	"GET /items sort":                  "newest (the default), oldest, name or largest",
	"GET /items offset":                "integer: number of items to leave out at the beginning",
	"GET /items limit":                 "integer: maximum length of the list, 50 by default",
	"DELETE /tokens/{id} id":           "ID of the token in GET /tokens",
	"DELETE /links/{name} name":        "name of the link in GET /links",
	"GET /allocations filter":          "types of pins in ipfs-cluster, separated by commas; pinfold has only the type pin",
	"GET /audit since":                 "how far to look back, such as 720h",
	"GET /data/{path} path":            "CID, or CID/name/name",
	"GET /data/{path} format":          "raw for the bytes of a file, tar for an archive, or list for the entries of a directory",
	"GET /data/{path} type":            "content type of the response if a web page shows the file as an image, audio or video; the client can then request parts of the file",
	"GET /events follow":               "boolean: keep the response open, and send a line of JSON for each new event",
	"GET /events limit":                "integer: only this many events, the latest ones",
	"GET /monitor/metrics/{name} name": "name of a metric",
	"GET /pins filter":                 "only CIDs that have one of these statuses on a member, separated by commas: the names in the response, error, queued, or short for CIDs with too few copies",
	"GET /peers local":                 "boolean: describe the members as they last reported, without asking them",
	"GET /queue limit":                 "integer: maximum length of each list, up to 10000",
	"POST /ipfs/gc local":              "boolean: no effect",
	"POST /add local":                  "boolean: no effect",
	"POST /pins/recover local":         "boolean: list only the pins on this peer",
	"POST /pins/{cid}/recover local":   "boolean: no effect",
}

// pinOptionDocs returns the comments on the options in pinset.Pin by the name of their query
// parameter.
func pinOptionDocs(g *schemas) map[string]string {
	out := map[string]string{}
	t := reflect.TypeFor[pinset.Pin]()
	for i := range t.NumField() {
		if name := t.Field(i).Tag.Get("query"); name != "" {
			out[name] = g.comments["pinset.Pin."+t.Field(i).Name]
		}
	}
	return out
}

type object = map[string]any

// TestOpenAPI compares docs/openapi.json with the document that the routes, the types and
// their comments result in. With -update, it writes the file.
func TestOpenAPI(t *testing.T) {
	g := &schemas{t: t, comments: readComments(t, "../pinset", "api", "../internal/health", "../identity"), out: object{}}
	options, paths := pinOptionDocs(g), map[string]object{}
	for _, r := range (&Server{}).routes() {
		path := strings.ReplaceAll(r.path, "...}", "}")
		key := r.method + " " + path
		doc, ok := endpointDocs[key]
		if !ok {
			t.Fatalf("describe %s in endpointDocs", key)
		}
		op := object{"summary": doc.summary, "x-scope": string(r.scope), "responses": g.responses(doc.reply)}
		if r.scope == "" {
			op["security"] = []any{}
		}
		if doc.body != nil {
			op["requestBody"] = object{"required": true, "content": g.content(doc.body)}
		}
		var parameters []object
		if _, rest, ok := strings.Cut(path, "{"); ok {
			name, _, _ := strings.Cut(rest, "}")
			parameters = append(parameters, parameter(t, "path", name, key, nil))
		}
		changesPin := r.method == http.MethodPost && (strings.HasPrefix(path, "/pins/") || path == "/add")
		for _, name := range r.query {
			if changesPin {
				parameters = append(parameters, parameter(t, "query", name, key, options))
			} else {
				parameters = append(parameters, parameter(t, "query", name, key, nil))
			}
		}
		if parameters != nil {
			op["parameters"] = parameters
		}
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(r.method)] = op
	}
	for _, v := range []any{api.Problem{}, api.ExportHead{}, api.ExportEnd{}} {
		g.schema(reflect.TypeOf(v))
	}
	document := object{
		"openapi": "3.1.0",
		"info": object{"title": "pinfold", "version": "1", "description": "The REST API of a peer. It contains the API of ipfs-cluster. Errors are problem JSON. " +
			"In a response with several lines, an error is in the trailers X-Stream-Error and Pinfold-Problem. The field x-scope is the scope that a token needs."},
		"servers":  []object{{"url": "http://127.0.0.1:9094"}},
		"security": []object{{"bearer": []any{}}, {"basic": []any{}}},
		"paths":    paths,
		"components": object{"schemas": g.out, "securitySchemes": object{
			"bearer": object{"type": "http", "scheme": "bearer"}, "basic": object{"type": "http", "scheme": "basic"}}},
	}
	got, err := json.MarshalIndent(document, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	const file = "../docs/openapi.json"
	if *update {
		if err := os.WriteFile(file, append(got, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)+"\n"); diff != "" {
		t.Errorf("the API has changed; write the document again: go test ./httpapi -run OpenAPI -update\n%s", diff)
	}
}

var update = flag.Bool("update", false, "write docs/openapi.json")

func parameter(t *testing.T, in, name, endpoint string, options map[string]string) object {
	t.Helper()
	text := parameterDocs[endpoint+" "+name]
	if text == "" {
		text = options[name]
	}
	if text == "" {
		text = parameterDocs[name]
	}
	if text == "" {
		t.Errorf("describe the parameter %s of %s in parameterDocs", name, endpoint)
	}
	kind := "string"
	for _, k := range []string{"boolean", "integer"} {
		if rest, ok := strings.CutPrefix(text, k+": "); ok {
			kind, text = k, rest
		}
	}
	return object{"in": in, "name": name, "required": in == "path", "description": text, "schema": object{"type": kind}}
}

// schemas collects the schemas of Go types.
type schemas struct {
	t        *testing.T
	comments map[string]string // comments on types and fields, such as "pinset.Pin.Name"
	out      object
}

func (g *schemas) responses(reply any) object {
	out := object{"default": object{"description": "an error", "content": object{"application/problem+json": object{"schema": g.schema(reflect.TypeFor[api.Problem]())}}}}
	if reply == nil {
		out["204"] = object{"description": "done"}
		return out
	}
	out["200"] = object{"description": "OK", "content": g.content(reply)}
	return out
}

func (g *schemas) content(v any) object {
	kind, schema := "application/json", object{}
	switch v.(type) {
	case file:
		kind, schema = "*/*", object{"type": "string", "format": "binary"}
	case ndjson:
		kind, schema = "application/x-ndjson", object{"type": "string"}
	case multipartBody:
		kind, schema = "multipart/form-data", object{"type": "object"}
	default:
		t := reflect.TypeOf(v)
		if m, ok := t.MethodByName("Element"); ok {
			t = m.Type.Out(0)
			schema["description"] = "one object per line"
		}
		for k, s := range g.schema(t) {
			schema[k] = s
		}
	}
	return object{kind: object{"schema": schema}}
}

// Element returns a value of the type that each line contains. The method schemas.content
// calls it.
func (linesOf[T]) Element() (v T) { return v }

func (g *schemas) schema(t reflect.Type) object {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[api.Pin](), t == reflect.TypeFor[pinset.Pin]():
		t = reflect.TypeFor[pinset.PinObject]()
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return g.schema(t.Elem())
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": g.schema(t.Elem())}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return object{"type": "string", "contentEncoding": "base64"}
		}
		return object{"type": "array", "items": g.schema(t.Elem())}
	case reflect.Struct:
		name := strings.TrimSuffix(t.Name(), "Object")
		if g.out[name] == nil {
			g.out[name] = object{} // the type may contain itself
			g.out[name] = g.structure(t)
		}
		return object{"$ref": "#/components/schemas/" + name}
	}
	return object{"type": "integer"}
}

func (g *schemas) structure(t reflect.Type) object {
	properties := object{}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		p := g.schema(f.Type)
		parent := t
		if len(f.Index) > 1 {
			parent = t.FieldByIndex(f.Index[:len(f.Index)-1]).Type
		}
		if text := g.comments[strings.ReplaceAll(parent.String(), "pinFields", "Pin")+"."+f.Name]; text != "" {
			p["description"] = text
		}
		properties[name] = p
	}
	return object{"type": "object", "description": g.comments[t.String()], "properties": properties}
}

// readComments returns the comments on the types in some directories, and on their fields.
func readComments(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	out := map[string]string{}
	clean := func(c *ast.CommentGroup) string { return strings.Join(strings.Fields(c.Text()), " ") }
	for _, dir := range dirs {
		files, _ := filepath.Glob(dir + "/*.go")
		for _, file := range files {
			f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(f, func(n ast.Node) bool {
				d, ok := n.(*ast.GenDecl)
				if !ok || d.Tok != token.TYPE {
					return true
				}
				spec := d.Specs[0].(*ast.TypeSpec)
				key := f.Name.Name + "." + spec.Name.Name
				out[key] = clean(d.Doc)
				if s, ok := spec.Type.(*ast.StructType); ok {
					for _, field := range s.Fields.List {
						for _, name := range field.Names {
							out[key+"."+name.Name] = strings.TrimSpace(clean(field.Doc) + " " + clean(field.Comment))
						}
					}
				}
				return true
			})
		}
	}
	return out
}
