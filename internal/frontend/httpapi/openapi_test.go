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

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// endpointDoc documents an endpoint that has a handler of its own. The reply and the body are values of the types that
// the endpoint sends and expects.
type endpointDoc struct {
	summary string
	reply   any
	body    any
}

type (
	linesOf[T any] struct{} // one JSON object per line
	multipartBody  struct{}
	ndjson         struct{}
	file           struct{}
)

var endpointDocs = map[string]endpointDoc{
	"GET /health":                 {"Return the verdict, and the current problems. Without a token, the response contains only their codes and severities. Without an Accept header, it has no body. It is then 204 if there are no parameters, as in ipfs-cluster.", api.Health{}, nil},
	"GET /version":                {"Return the version of the daemon.", api.Version{}, nil},
	"GET /metrics":                {"Return metrics for Prometheus.", file{}, nil},
	"GET /id":                     {"Describe this peer and its cluster.", api.Peer{}, nil},
	"GET /health/graph":           {"Show which members are connected, as far as this computer knows.", api.Graph{}, nil},
	"GET /health/bandwidth":       {"Return the traffic between this peer and other members since its start, by libp2p protocol. Totals are in bytes, and rates in bytes per second. The traffic of the IPFS node is not included.", map[string]pinset.Bandwidth{}, nil},
	"GET /health/alerts":          {"List the current warnings and errors of this peer in the format of ipfs-cluster.", []api.Alert{}, nil},
	"GET /monitor/metrics":        {"List the names of the metrics in /monitor/metrics/{name}.", []string{}, nil},
	"GET /monitor/metrics/{name}": {"Return the latest value of a metric for each member, as that member reported it.", []api.Metric{}, nil},
	"GET /peers":                  {"List the members.", linesOf[api.Peer]{}, nil},
	"DELETE /peers/{id}":          {"Remove a member from the cluster. If it is this peer, the peer leaves, as with POST /cluster/leave.", nil, nil},
	"GET /pins":                   {"Show which members hold each CID.", linesOf[api.Status]{}, nil},
	"GET /pins/{path}":            {"Show which members hold a CID. With scope pin or add, the request can first wait for copies, without changing the pin.", api.Status{}, nil},
	"POST /pins/{path}":           {"Pin a CID, or a file or directory by its path. The response is sent when the pin is on this computer's disk.", api.Pin{}, nil},
	"DELETE /pins/{path}":         {"Remove one owner's pin. The error is 429 if too many items are removed within ten minutes.", api.Pin{}, nil},
	"POST /pins/{cid}/recover":    {"Retry a failed pin at once.", api.Status{}, nil},
	"POST /pins/recover":          {"Retry all failed pins at once, and list the CIDs that are not settled yet.", linesOf[api.Status]{}, nil},
	"GET /allocations":            {"List the pins.", linesOf[api.Pin]{}, nil},
	"GET /allocations/{cid}":      {"Return one owner's pin of a CID, and the members that are assigned to it.", api.Pin{}, nil},
	"GET /state/export":           {"Export all pins. The first line is an ExportHead, the last one an ExportEnd, and every other line a Pin or ExportRecords.", linesOf[api.Pin]{}, nil},
	"POST /state/import":          {"Import an export of pinfold or ipfs-cluster. Importing it twice changes nothing.", pinset.Import{}, ndjson{}},
	"POST /add":                   {"Add files and pin them. The response begins while the request is still being sent.", linesOf[api.Added]{}, multipartBody{}},
	"POST /folders/{cid}":         {"Add files to a folder. This makes a new version from the newest one of the item. A file whose name is taken gets another name. A followed folder gets the files in its inbox.", api.NewVersion{}, multipartBody{}},
	"GET /data/{path}":            {"Return a file, a tar archive, or the entries of a directory.", file{}, nil},
	"POST /ipfs/gc":               {"Collect garbage on this computer's IPFS node. The response is that of ipfs-cluster.", file{}, nil},
	"POST /ipfs/verify":           {"Check all blocks on this computer's IPFS node, and list the damaged ones. The response also has the time, and the bytes that the blocks take on the disk. The embedded IPFS node fetches these again from other members.", file{}, nil},
}

// parameterDocs documents the parameters by name. An entry for one endpoint has a name such
// as "GET /audit since". The options of a pin are documented in pinset.Pin.
var parameterDocs = map[string]string{
	"DELETE /peers/{id} force": "boolean: as for POST /cluster/leave; it has no effect on the eviction of another member",

	"search":              "boolean: whether this peer may ask strangers for the CID, although a member has uploaded it; this needs scope admin",
	"adopt":               "boolean: whether to hand over a pin of the IPFS node's owner to the cluster; this needs scope admin",
	"allocations":         "boolean: whether to include the assigned members; true by default",
	"all-versions":        "boolean: the user has agreed to remove all versions of the item, so remove this one even if it is in conflict with another",
	"batch":               "integer: number of removals that the client is about to make; the limit on mass removal is checked for all of them at the first one",
	"before":              "only pins that were created before this time, in the same format as since",
	"chunker":             "how to split files into blocks, as in Kubo, such as size-262144",
	"cid":                 "a CID of version 0 or 1",
	"cid-version":         "integer: 0 or 1",
	"cids":                "only these CIDs, separated by commas",
	"cursor":              "value of the trailer Pinfold-Cursor of an earlier list with the same parameters; the new list continues there",
	"dry-run":             "boolean: change nothing, and return what would happen",
	"encoding":            "json",
	"expire-in":           "time after which the pin expires, such as 48h, or 0 for never",
	"force":               "boolean: ignore the limit on mass removal",
	"format":              "unixfs, or car to store the blocks of CAR files as one import, and pin their roots; blocks that no root reaches become a further pin",
	"hash":                "hash function, such as sha2-256 or blake3; all but sha2-256 imply cid-version=1",
	"hidden":              "boolean: ignored, because pinfold adds all files that it receives",
	"id":                  "peer ID of a member",
	"layout":              "balanced or trickle",
	"limit":               "integer: maximum length of the list; if it is longer, the trailer Pinfold-Cursor contains a cursor for the rest",
	"local":               "boolean: show only this peer",
	"merge":               "boolean: if the CID is already pinned, change only the options in the request; an empty value clears an option",
	"name":                "name of the pins, or its beginning followed by an asterisk",
	"newest":              "boolean: leave out older versions of items, unless the request asks for a status; GET /pins still lists those with too few copies",
	"sizes":               "boolean: fill in the sizes that members have measured, unless the request asks for a status",
	"from":                "where the files come from, such as the path of their folder; a file that this peer has added before with the same name and from gets a new version. Other members see only a keyed hash",
	"version-of":          "CID of an item with the given name; the new pin becomes the newest version of that item, whoever has added it; needs from and name",
	"unknown-files":       "string: with from, decides about the files that the folder lacks, if pinfold cannot tell whether they have come from it: keep, omit, or ask for an error with the cause unknown-files. By default, they stay, and the warning names them",
	"checked":             "boolean: the client has searched the files for keys, and for private and withdrawn ones. Otherwise, the peer does that for the scope admin",
	"without-withdrawals": "boolean: the yes to a refusal with the cause closed-withdrawals",
	"exact":               "boolean: with from, make a version without the files that have come into the item in other ways",
	"private":             "boolean: encrypt the upload, which needs name, from and scope admin; false is the yes to a refusal with the cause may-be-private",
	"readers":             "string: like private, with the other members that can open it, separated by commas; by default, they stay",
	"decrypt":             "boolean: give the plain files of a private item, like the header Pinfold-Decrypt; it needs scope admin",
	"no-version":          "boolean: make a new item even if this peer has added one with the same name and from",
	"lookup":              "boolean: if no member has the folders on the path, do not wait for them, but pin the address under a CID that stands for it",
	"own":                 "boolean: the request means this member's item with the CID, and not the pin that the clients of Kubo and ipfs-cluster share. An upload makes an item that they cannot change",
	"separate":            "boolean: if another item has the CID, under another name or from another member, make a further pin and leave that item as it is",
	"node-defaults":       "boolean: take the options that the request lacks from Kubo's import settings, as `ipfs add` does; otherwise the defaults are those of ipfs-cluster",
	"no-pin":              "boolean: do not pin, so the next garbage collection removes the data",
	"nocopy":              "boolean: only false",
	"size":                "integer: expected size of each file or directory in bytes; if it is too large for one member, it is kept in parts",
	"split":               "boolean: keep the data in parts, on different members",
	"raid":                "string: erasure code for the parts, such as 4+2",
	"preserve-mtime":      "boolean: store when files and directories were last changed",
	"raw-content":         "boolean: with a date or permissions, store the content of a file with one chunk and over 16 KiB as a raw leaf, as `pinfold add -r` does",
	"preserve-mode":       "boolean: store the permissions of files and directories",
	"only-hash":           "boolean: compute the CIDs without storing anything",
	"owner":               "owner of the pins; empty for the default owner",
	"path":                "CID, ipfs/CID/name/name, or an address such as ipfs://CID/name, percent-encoded",
	"pin":                 "boolean: false means the same as no-pin=true",
	"pin-name":            "same as name",
	"pin-update":          "CID of another item of the same owner; the new pin takes over its options, except those in the request",
	"prefix":              "only pins whose names begin with this text",
	"address":             "only pins that were made of this address with a path",
	"progress":            "boolean: report the progress of each file",
	"unnamed":             "boolean: do not name the pins after the files",
	"report-waits":        "boolean: report when the add waits for disk space",
	"quiet":               "boolean: no effect",
	"quieter":             "boolean: no effect",
	"raw-leaves":          "boolean: as in Kubo",
	"ready":               "boolean: respond with 503 if this computer cannot work",
	"strict":              "boolean: respond with 503 whenever `pinfold health` fails",
	"recursive":           "boolean: no effect",
	"replace":             "boolean: replace existing pins whose options differ",
	"replication":         "integer: number of copies, or -1 for a copy on every member",
	"replication-max":     "integer: number of copies that the cluster makes",
	"replication-min":     "integer: number of copies below which the pin is reported as short",
	"shard":               "boolean: only false",
	"shard-size":          "integer: no effect",
	"silent":              "boolean: no effect",
	"since":               "only pins that were created since this time, such as 2027-01-31T12:00:00Z, or 2h for the last two hours",
	"sort":                "cid, name or date",
	"status":              "only pins whose CID has one of these statuses on a member; the values are those of the parameter filter of GET /pins",
	"stream-channels":     "boolean: if false, respond with one JSON array at the end; true by default",
	"tags":                "only pins with all of these tags, separated by commas",
	"unpin":               "boolean: remove the pin in pin-update when enough members hold the new one",
	"wait":                "when to respond, separated by commas: accepted (the default), seen:N when N members know the pin, pinned:N when N members hold it, pinned when you may delete the original, or sloppy also when one member holds it and no other copy is coming",
	"wait-timeout":        "maximum time to wait, such as 90s; two minutes by default",
	"wrap-with-directory": "boolean: put the files into a directory",

	"GET /allocations filter":          "types of pins in ipfs-cluster, separated by commas; pinfold has only the type pin",
	"POST /add wait":                   "when to end the response: sloppy, pinned:N or pinned, as for GET /pins/{path}. By default, it ends when this computer has pinned the data. The wait begins after the last line, and wait-timeout applies to each pin",
	"POST /add merge":                  "boolean: if the data is already pinned, keep the options of that pin",
	"GET /data/{path} path":            "CID, or CID/name/name",
	"GET /data/{path} format":          "raw for the bytes of a file, tar for a tar file, car for a CAR file of any data, list for the entries of a directory, links for the links in any block, or stat for the entry of the path itself",
	"GET /data/{path} offset":          "number of bytes to skip at the beginning of a file",
	"GET /data/{path} entry":           "CID that the list of its directory gave for the path; the peer then need not resolve the path, and a list also has the content of small files",
	"GET /data/{path} browse":          "boolean: do not wait for data of which no copy is online. Lists never do",
	"GET /data/{path} preview":         "boolean: do not count this as a read for the rules on demand",
	"POST /folders/{cid} cid":          "CID of any version of the item",
	"POST /folders/{cid} path":         "path of the folder inside the item; it is made if that version lacks it",
	"POST /folders/{cid} replace":      "boolean: replace the files that this version has at the same paths",
	"GET /data/{path} type":            "content type of the response if a web page shows the file as an image, audio or video; the client can then request parts of the file",
	"GET /monitor/metrics/{name} name": "name of a metric",
	"GET /pins filter":                 "only CIDs that have one of these statuses on a member, separated by commas: the names in the response, error, queued, or short for CIDs with too few copies",
	"GET /pins/{path} owner":           "owner of the pin for which the request waits, by default the one in the token; the error is 404 if that pin is removed",
	"GET /pins/{path} wait":            "when to respond: accepted at once (the default), pinned:N when N members hold the CID, pinned when you may delete the original, or sloppy also when one member holds it and no other copy is coming",
	"GET /peers local":                 "boolean: describe the members as they last reported, without asking them",
	"POST /ipfs/gc local":              "boolean: no effect",
	"POST /add local":                  "boolean: no effect",
	"POST /state/import gateway":       "address of an HTTPS gateway that has the data of the pins",
	"POST /state/import old-peers":     "pairs ID=MEMBER, separated by commas: a peer of ipfs-cluster, and the peer ID of the member that has its Kubo now, or none. If only some old peers have a member, the import stops at the first line with another one, so make a dry run first",
	"POST /pins/recover local":         "boolean: list only the copies on this computer",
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
	g := &schemas{t: t, comments: readComments(t, "../../../pinset", "../../../api", "../../health", "../../inode", "../../../identity", "../../cluster", "../../cluster/*", "../../cluster/status/judge", "../../cluster/status/overview", "../../features/*", "../gateway"), out: object{}}
	options := pinOptionDocs(g)
	paths := map[string]object{}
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
			if r.needsPrefix(name) {
				parameters[len(parameters)-1]["name"] = ownPrefix + name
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

	for _, r := range newFake().routes() {
		path := strings.ReplaceAll(r.Path, "...}", "}")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(r.Method)] = g.operation(r)
	}

	for _, v := range []any{api.Problem{}, api.ExportHead{}, api.ExportRecords{}, api.ExportEnd{}} {
		g.schema(reflect.TypeOf(v))
	}
	document := object{
		"openapi": "3.1.0",
		"info": object{"title": "pinfold", "version": "1", "description": "The REST API of a peer. It contains the API of ipfs-cluster. On those paths, parameters that ipfs-cluster ignores have no effect unless they are listed here, " +
			"so most options of pinfold have the prefix pinfold-. Requests through the socket, or with the User-Agent pinfold, can leave it out, and unknown parameters are errors there. Errors are problem JSON. " +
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

	const file = "../../../docs/openapi.json"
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
		t.Errorf("the API has changed; write the document again: go test ./internal/frontend/httpapi -run OpenAPI -update\n%s", diff)
	}
}

// operation describes a declared endpoint.
func (g *schemas) operation(r api.Route) object {
	var reply any
	if r.Out != reflect.TypeFor[api.None]() {
		reply = typed{r.Out, r.Stream != nil}
	}

	op := object{"summary": r.Doc, "x-scope": string(r.Scope), "responses": g.responses(reply)}
	var parameters []object
	for _, p := range api.Parameters(r.In) {
		if p.In == "body" {
			op["requestBody"] = object{"required": true, "content": g.content(typed{Type: p.Field.Type})}
			continue
		}

		text := g.comment(r.In, p.Field)
		if text == "" {
			g.t.Errorf("describe the field %s of %s in a comment", p.Field.Name, r.In)
		}

		kind, ok := map[reflect.Kind]string{reflect.Bool: "boolean", reflect.Int: "integer"}[p.Field.Type.Kind()]
		if !ok {
			kind = "string"
		}

		parameters = append(parameters, object{
			"in": p.In, "name": p.Name, "required": p.In == "path" || p.Field.Tag.Get("required") != "", "description": text, "schema": object{"type": kind},
		})
	}

	if parameters != nil {
		op["parameters"] = parameters
	}
	return op
}

// typed is the body of a request or response of a declared endpoint.
type typed struct {
	reflect.Type
	lines bool // whether the body has one object per line
}

// comment returns the comment on a field of a struct, or of a struct that it embeds.
func (g *schemas) comment(t reflect.Type, f reflect.StructField) string {
	if len(f.Index) > 1 {
		t = t.FieldByIndex(f.Index[:len(f.Index)-1]).Type
	}
	return g.comments[strings.ReplaceAll(t.String(), "pinFields", "Pin")+"."+f.Name]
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
	kind := "application/json"
	schema := object{}
	switch v := v.(type) {
	case typed:
		schema = g.schema(v.Type)
		if v.lines {
			schema["description"] = "one object per line"
		}
	case file:
		kind = "*/*"
		schema = object{"type": "string", "format": "binary"}
	case ndjson:
		kind = "application/x-ndjson"
		schema = object{"type": "string"}
	case multipartBody:
		kind = "multipart/form-data"
		schema = object{"type": "object"}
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
		if t.Elem() == reflect.TypeFor[byte]() {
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
		if text := g.comment(t, f); text != "" {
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
