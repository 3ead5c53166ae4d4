package httpproxy

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"

	"github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multibase"

	"github.com/pinfold/pinfold/pinset"
)

// options contains the options that the client has set, with their long names as keys.
// Options that pinfold does not know have no effect.
type options map[string]string

var (
	boolOptions = []string{"all", "allow-big-block", "archive", "commit", "compress", "create", "direction", "edges", "empty-dirs", "flush", "force", "human", "id", "identify",
		"inline", "latency", "local-only", "long", "names", "nocache", "nocopy", "number", "numeric", "offline", "only-hash", "parents", "pin", "pin-roots",
		"pinfold-split", "pinfold-tree", "poll", "prefix", "preserve-mode", "preserve-mtime", "progress", "quiet", "raw-leaves", "recursive", "repo", "resolve-type", "silent", "size", "size-only",
		"stats", "stream", "stream-errors", "streams", "supported", "trickle", "truncate", "unique", "unpin", "upgrade-cidv0-in-output", "verbose", "with-local", "wrap-with-directory"}
	numberOptions   = []string{"cid-version", "compression-level", "count", "inline-limit", "length", "max-depth", "max-directory-links", "max-file-links", "max-hamt-fanout", "mhlen", "mtime", "num-providers", "offset"}
	unsignedOptions = []string{"dht-record-count", "mode", "mtime-nsecs"}
	textOptions     = []string{"b", "chunker", "cid-base", "cid-codec", "dht-timeout", "encoding", "f", "format", "hash", "input-codec", "interval", "mc", "mhtype", "name",
		"output-codec", "peer", "pin-name", "pinfold-wait", "proto", "store-codec", "timeout", "to-files", "type", "v"}

	// readOptions are all that pinfold reads. It checks no others, of which some can be repeated.
	readOptions = slices.Concat(boolOptions, numberOptions, unsignedOptions, textOptions)
)

// shortNames maps the short names of options to the long ones. If a short name has another
// meaning for some command, the key begins with that command. The ipfs command sends only
// long names, but the clients for Java and Swift send short ones.
var shortNames = map[string]string{
	"C": "compress", "E": "empty-dirs", "e": "create", "l": "long", "n": "name", "o": "offset", "p": "parents", "q": "quiet", "r": "recursive",
	"s": "stream", "t": "type", "v": "verbose", "w": "wrap-with-directory",
	"add n": "only-hash", "add p": "progress", "add s": "chunker", "add t": "trickle", "block/put f": "format", "block/rm f": "force", "cat l": "length",
	"files/read n": "count", "files/write n": "count", "files/write t": "truncate", "refs e": "edges", "repo/stat s": "size-only",
	"routing/findprovs n": "num-providers", "stats/repo s": "size-only",
	"a": "archive", "u": "unique", "cid-ver": "cid-version", "dhtt": "dht-timeout", "get l": "compression-level", "name/resolve n": "nocache",
	"bitswap/wantlist p": "peer", "stats/bw i": "interval", "stats/bw p": "peer", "stats/bw t": "proto", "cid/codecs s": "supported", "cid/format v": "v", "files/rm f": "flush",
}

// parseOptions returns the options in a query by their long names.
func parseOptions(command string, query url.Values) (options, error) {
	opts := options{}
	for name, values := range query {
		if long := cmp.Or(shortNames[command+" "+name], shortNames[name]); long != "" && !query.Has(long) {
			name = long
		}
		if name == "arg" {
			continue
		}
		if len(values) > 1 && slices.Contains(readOptions, name) {
			return nil, badRequest("expected key %s to have only a single value, received %v", name, values)
		}

		kind := ""
		var err error
		if slices.Contains(boolOptions, name) && values[0] != "" {
			kind = "bool"
			_, err = strconv.ParseBool(values[0])
		} else if slices.Contains(numberOptions, name) {
			kind = "int"
			_, err = strconv.ParseInt(values[0], 0, 64)
		} else if slices.Contains(unsignedOptions, name) {
			kind = "uint"
			_, err = strconv.ParseUint(values[0], 0, 32)
		}
		if err != nil {
			return nil, badRequest("could not convert value %q to type %q (for option %q)", values[0], kind, "-"+name)
		}
		opts[name] = values[0]
	}
	return opts, nil
}

// flag returns the value of a bool option, or the given default if the client has not set it.
func (o options) flag(name string, def bool) bool {
	if !o.has(name) {
		return def
	}
	v, _ := strconv.ParseBool(cmp.Or(o[name], "true")) // parseOptions has checked the value
	return v
}

func (o options) number(name string, def int64) int64 {
	if !o.has(name) {
		return def
	}
	v, _ := strconv.ParseInt(o[name], 0, 64)
	return v
}

// text returns the value of an option, or the given default if the client has not set it.
func (o options) text(name, def string) string {
	if !o.has(name) {
		return def
	}
	return o[name]
}

func (o options) has(name string) bool {
	_, ok := o[name]
	return ok
}

// cidEncoder converts CIDs to text in the base that the client has chosen.
type cidEncoder struct {
	base      multibase.Encoder
	upgradeV0 bool
}

func (o options) cidEncoder() (e cidEncoder, err error) {
	e.base, _ = multibase.NewEncoder(multibase.Base32)
	if name := o["cid-base"]; name != "" {
		if e.base, err = multibase.EncoderByName(name); err != nil {
			return e, errorf("%v", err)
		}
		e.upgradeV0 = e.base.Encoding() != multibase.Base58BTC
	}
	e.upgradeV0 = o.flag("upgrade-cidv0-in-output", e.upgradeV0)
	return e, nil
}

func (e cidEncoder) encode(k cid.Cid) string {
	if k.Version() == 0 {
		if !e.upgradeV0 {
			return k.String()
		}
		k = pinset.V1(k)
	}
	return k.Encode(e.base)
}

func (e cidEncoder) append(b []byte, k cid.Cid) []byte {
	if k.Version() == 0 && !e.upgradeV0 || e.base.Encoding() != multibase.Base32 {
		return append(b, e.encode(k)...)
	}
	return pinset.AppendCID(b, k)
}

// parsePath parses an argument that is a CID or a path, and returns the full path. If the
// argument is only a CID, parsePath also returns the CID.
func parsePath(arg string) (k cid.Cid, fullPath string, err error) {
	p, err := path.NewPath(arg)
	if err != nil {
		withPrefix, err2 := path.NewPath("/ipfs/" + arg)
		if err2 != nil {
			return cid.Undef, "", errorf("%v", err)
		}
		p = withPrefix
	}
	if im, err := path.NewImmutablePath(p); err == nil && len(p.Segments()) == 2 {
		k = im.RootCid()
	}
	return k, p.String(), nil
}
