package follow

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// Records contains the definitions of the sources, by their names.
const Records pinset.RecordKind[Definition] = "follow"

// Definition is the replicated part of a source. Any writer can have written it.
type Definition struct {
	Source  string            `cbor:"source"`            // "/ipns/…", KindFolder, KindMFS or KindNode
	Peer    peer.ID           `cbor:"peer,omitempty"`    // the only member that watches the source; empty for a name
	Keep    uint32            `cbor:"keep,omitempty"`    // number of newest versions that do not expire
	Hold    uint32            `cbor:"hold,omitempty"`    // seconds for which a pin stays after the source no longer needs it
	Every   uint32            `cbor:"every,omitempty"`   // seconds between two passes, or Never
	Options map[string]string `cbor:"options,omitempty"` // options of new pins, as query parameters of the API

	Schedule  Schedule `cbor:"schedule,omitempty"` // further versions that do not expire
	StoppedBy peer.ID  `cbor:"stopped,omitempty"`  // the admin who has stopped another member's source

	// Renews is the number of files that the source ordinarily replaces in a day, or 0 if the user has
	// not said so. With it, the high-water marks rise only to what the source has kept up for a week.
	Renews uint32 `cbor:"renews,omitempty"`

	Format Format `cbor:"format,omitzero"`

	// Hidden says which hidden files a folder has. Without it, only the watcher knows, and has all or none.
	Hidden folder.HiddenFiles `cbor:"hidden,omitempty"`

	// Ignored is the number of patterns in FolderOptions.Ignore. They can name secrets, so only the watcher has them.
	Ignored uint32 `cbor:"ignored,omitempty"`

	// Fetched is a version that was brought back into a folder which had some of its files with other content.
	// Its retention lock looks like that of a high-water mark, so the other members need this to raise no alarm.
	Fetched cid.Cid `cbor:"fetched,omitzero"`
}

// Format contains the FolderOptions that decide the CIDs. Without them, a new computer would store all data again.
type Format struct {
	Chunker    string `cbor:"chunker,omitzero"`
	CIDVersion *int   `cbor:"cid_version,omitzero"`
	RawLeaves  *bool  `cbor:"raw_leaves,omitzero"`
	NoMtime    bool   `cbor:"no_mtime,omitzero"`
	NoMode     bool   `cbor:"no_mode,omitzero"`
	RawContent bool   `cbor:"raw_content,omitzero"` // see pinset.Layout
}

func (o location) format() Format {
	return Format{Chunker: o.Chunker, CIDVersion: o.CIDVersion, RawLeaves: o.RawLeaves, NoMtime: isOn(o.NoMtime), NoMode: isOn(o.NoMode), RawContent: o.RawContent}
}

// MaxRenews is the highest value of Definition.Renews.
const MaxRenews = 1_000_000_000

// Never is the time between the passes of a source that is read only when somebody asks for it.
const Never uint32 = math.MaxUint32

// The kinds of sources.
const (
	KindName   = "name"
	KindFolder = "folder"
	KindMFS    = "mfs"
	KindNode   = "node"
)

// intervals contains the default time between two passes, for each kind of source.
var intervals = map[string]time.Duration{KindName: 10 * time.Minute, KindFolder: time.Hour, KindMFS: time.Minute, KindNode: time.Hour}

const (
	defaultKeep = 3
	defaultHold = week
	maxName     = pinset.MaxOwner - len(pinset.FollowOwner)
)

// kind returns the kind of the source, or "" if this version of pinfold does not know it.
func (d Definition) kind() string {
	switch {
	case strings.HasPrefix(d.Source, "/ipns/"):
		return KindName
	case d.Source == KindName || intervals[d.Source] == 0:
		return ""
	}
	return d.Source
}

// hasVersions reports whether the pins of the source are versions of one item.
func (d Definition) hasVersions() bool { return d.kind() != KindNode }

func (d Definition) hold() time.Duration {
	return cmp.Or(time.Duration(d.Hold)*time.Second, defaultHold)
}

func (d Definition) every() time.Duration {
	return cmp.Or(time.Duration(d.Every)*time.Second, intervals[d.kind()], time.Hour)
}

// Template returns a pin without a CID that has the options of the definition.
func (d Definition) Template() (p pinset.Pin, err error) {
	allowed := []string{"replication", "replication-min", "replication-max", "tags", "user-allocations", "origins", "priority"}
	if d.kind() == KindFolder {
		allowed = append(allowed, "split", "raid")
	} else if d.Options["split"]+d.Options["raid"] != "" {
		return p, pinset.Invalid("--split and --raid work only for a folder")
	}

	q := url.Values{}
	for name, value := range d.Options {
		if name == privateOption && d.kind() == KindFolder {
			continue
		}
		if !strings.HasPrefix(name, "meta-") && !slices.Contains(allowed, name) {
			return p, pinset.Invalid("the items of a source cannot have the option %s", name)
		}
		q.Set(name, value)
	}
	return p, api.SetOptions(&p, q)
}

func checkName(name string) error {
	if name == "" || len(name) > maxName || strings.ContainsFunc(name, unicode.IsControl) {
		return pinset.Invalid("name %q: want a text with %s", name, pinset.AtMostLetters(maxName)).WithHint("choose another name with --name")
	}
	return pinset.ValidateOwner(pinset.FollowOwner + name)
}

// placementKeyOf returns the usual placement key of all versions of a source. It depends only on the name, so that
// both sides of a network split choose the same one.
func placementKeyOf(name string) pinset.PlacementKey {
	sum := sha256.Sum256([]byte(pinset.FollowOwner + name))
	return pinset.PlacementKey(binary.BigEndian.Uint64(sum[:]) | 1)
}

func shortHash(text string, bytes int) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:bytes])
}

// parseSource returns what a user's text stands for: the field Source of a definition, the part
// that stays on this computer, and a name for the source. self is the name of this member.
func parseSource(text, self string) (source string, l location, name string, err error) {
	prefix, rest, _ := strings.Cut(text, ":")
	switch at := pinset.ContentPath(text); {
	case strings.HasPrefix(at, "/ipns/"):
		source = path.Clean(at)
		root, _, _ := strings.Cut(strings.TrimPrefix(source, "/ipns/"), "/")
		if _, err := ipns.NameFromString(root); err == nil {
			return source, l, "ipns-" + root[len(root)-min(8, len(root)):], nil
		}
		if strings.HasPrefix(source, "/ipns/") && strings.Contains(root, ".") {
			return source, l, root, nil
		}
		return "", l, "", pinset.Invalid("%s is neither an IPNS key nor a domain", text)
	case text == KindNode:
		return KindNode, location{Kind: KindNode}, "node-" + self, nil
	case prefix == KindNode && rest != "":
		return KindNode, location{Kind: KindNode, Path: rest}, "node-" + shortHash(rest, 3), nil
	case prefix == KindMFS && strings.HasPrefix(rest, "/"):
		rest = path.Clean(rest)
		return KindMFS, location{Kind: KindMFS, Path: rest}, cmp.Or(strings.Trim(path.Base(rest), "/"), "mfs-"+self), nil
	case filepath.IsAbs(text):
		return KindFolder, location{Kind: KindFolder, Path: filepath.Clean(text)}, folder.Name(text), nil
	}
	return "", l, "", pinset.Invalid("%q is not a source", text).WithHint("use /ipns/NAME, the full path of a folder, mfs:/PATH, node, node:ADDRESS or list:/ipns/NAME")
}

// DefaultName returns the name that the source /ipns/KEY or /ipns/DOMAIN gets if the user gives none.
func DefaultName(address string) (string, error) {
	_, _, name, err := parseSource(address, "")
	return shorten(name, maxName), err
}

// shorten returns valid UTF-8 of at most n bytes.
func shorten(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }
