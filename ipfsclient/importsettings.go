package ipfsclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// noFastProvide keeps Kubo from searching the DHT for each request, and from announcing data that may never be
// pinned. Announcer does that work instead. Kubo ignores options that it does not know, as 0.40 does for pins.
var noFastProvide = args("fast-provide-root", "false", "fast-provide-dag", "false", "fast-provide-wait", "false")

// statedOptions has, for each command, the options that Kubo 0.40 to 0.43 would otherwise take from its
// configuration. Those that decide the CIDs of an add are in addQuery.
var statedOptions = map[string]url.Values{
	"add": noFastProvide, "dag/import": noFastProvide, "pin/add": noFastProvide, "pin/update": noFastProvide,
	"block/put": args("mhtype", "sha2-256"),
}

// query returns the request's own options, and the statedOptions that it lacks.
func (q request) query() string {
	all := url.Values{}
	maps.Copy(all, statedOptions[q.command])
	maps.Copy(all, q.args)
	return all.Encode()
}

// importSettings is the section Import of Kubo's configuration. Zero values stand for Kubo's defaults.
type importSettings struct {
	CidVersion                        int
	HashFunction                      string
	UnixFSRawLeaves                   *bool
	UnixFSChunker                     string
	UnixFSDAGLayout                   string
	UnixFSFileMaxLinks                int
	UnixFSDirectoryMaxLinks           int
	UnixFSHAMTDirectoryMaxFanout      int
	UnixFSHAMTDirectorySizeEstimation string
	UnixFSHAMTDirectorySizeThreshold  json.RawMessage // a number of bytes, or a text such as "256KiB"
}

// hasUnknown reports whether a section Import sets something that pinfold does not know.
func hasUnknown(section map[string]any) bool {
	for name, value := range section {
		_, isKnown := reflect.TypeFor[importSettings]().FieldByName(name)
		if value != nil && !isKnown && !strings.HasPrefix(name, "BatchMax") && !strings.HasPrefix(name, "FastProvide") {
			return true
		}
	}
	return false
}

// matchedReleases are those of Kubo whose defaults and blocks unixfs.Importer has.
var matchedReleases = []string{"0.40", "0.41", "0.42", "0.43"}

// WithImportSettings completes the options that a user has not given from the section Import of
// Kubo's configuration, as `ipfs add` does. The options stay as they are unless opts.NodeDefaults is
// set, the node is a Kubo, and pinfold may read its configuration. If they then say all that
// opts.Kubo says, the result lacks that field.
func WithImportSettings(ctx context.Context, node Node, opts pinset.AddOptions) (pinset.AddOptions, error) {
	c, isKubo := node.(*Client)
	if !opts.NodeDefaults || !isKubo || c.isCluster() {
		return opts, nil
	}

	if opts.Kubo != nil && !(c.takesBatches(ctx) && slices.Contains(matchedReleases, c.kuboRelease(ctx))) {
		return opts, nil
	}

	var config struct{ Import json.RawMessage }
	err := c.call(ctx, request{command: "config/show", idle: c.cfg.IdleTimeout}, &config)
	if errors.Is(err, ErrUnauthorized) || isKuboError(err) {
		return opts, nil
	}

	var settings importSettings
	var section map[string]any
	if err == nil && config.Import != nil {
		err = errors.Join(json.Unmarshal(config.Import, &settings), json.Unmarshal(config.Import, &section))
	}
	if err == nil && opts.Kubo != nil && hasUnknown(section) { // it may decide CIDs
		return opts, nil
	}
	if err == nil {
		opts, err = settings.complete(opts)
	}
	if err != nil {
		return opts, fmt.Errorf("read Kubo's import settings: %w", err)
	}

	opts.Kubo = nil
	return opts, nil
}

func (s importSettings) complete(o pinset.AddOptions) (_ pinset.AddOptions, err error) {
	l := &o.Layout
	if !o.Given.CIDVersion {
		o.CIDVersion = max(o.CIDVersion, s.CidVersion)
	}
	if !o.Given.Hash && s.HashFunction != "" {
		l.Hash = multihash.Names[strings.ToLower(s.HashFunction)]
	}
	if l.Hash != 0 && l.Hash != multihash.SHA2_256 { // CIDs of version 0 support only sha2-256
		if o.Given.CIDVersion && o.CIDVersion == 0 {
			return o, pinset.Invalid("CIDv0 only supports sha2-256")
		}
		o.CIDVersion = 1
	}
	if !o.Given.Trickle {
		l.Trickle = s.UnixFSDAGLayout == "trickle"
	}
	if o.RawLeaves == nil && (l.KeepMode || l.KeepMtime) { // raw blocks cannot store times and permissions
		o.RawLeaves = new(false)
	}

	o.RawLeaves = cmp.Or(o.RawLeaves, s.UnixFSRawLeaves)
	o.Chunker = cmp.Or(o.Chunker, s.UnixFSChunker)
	l.FileLinks = cmp.Or(l.FileLinks, s.UnixFSFileMaxLinks)
	l.DirectoryLinks = cmp.Or(l.DirectoryLinks, s.UnixFSDirectoryMaxLinks)
	l.Fanout = cmp.Or(l.Fanout, s.UnixFSHAMTDirectoryMaxFanout)
	l.ShardBy = s.UnixFSHAMTDirectorySizeEstimation
	l.ShardAbove, err = s.threshold()
	return o, err
}

// threshold returns the size in bytes above which Kubo shards a directory, or 0 for the default.
func (s importSettings) threshold() (int, error) {
	text := strings.Trim(string(s.UnixFSHAMTDirectorySizeThreshold), `"`)
	if text == "" || text == "null" {
		return 0, nil
	}
	size, err := pinset.ParseSize(text)
	return int(size), err
}
