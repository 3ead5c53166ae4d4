package pinset

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Export describes an exported pinset. Pins and Digest are known only at its end.
type Export struct {
	Cluster string    `json:"cluster"`     // ID of the cluster
	Name    string    `json:"name"`        // name of the cluster
	By      peer.ID   `json:"exported_by"` // peer that signs the export
	At      time.Time `json:"exported_at"` // time of the export, in whole seconds and UTC
	// Warning says why items can be missing, or is empty. It is not signed.
	Warning string `json:"warning,omitempty"`
	// Records contains sources, rules, the links between rows and the policy, by their keys; see RecordKind.
	Records map[string][]byte `json:"records,omitempty"`
	Pins    uint64            `json:"-"`
	Digest  [32]byte          `json:"-"` // digest of the exported pins, computed by ExportDigest
}

type exportRecord struct {
	Cluster string            `cbor:"cluster"`
	Name    string            `cbor:"name"`
	By      []byte            `cbor:"by"`
	At      int64             `cbor:"at"`
	Pins    uint64            `cbor:"pins,omitempty"`
	Digest  []byte            `cbor:"digest,omitempty"`
	Records map[string][]byte `cbor:"records,omitempty"`
}

// Prefixes of the bytes that the exporting peer signs, each followed by a zero byte.
const (
	exportHead = "pinfold/export/1"
	exportEnd  = "pinfold/export/end/1"
)

// Head returns the bytes that the exporting peer signs at the beginning of the export.
func (e Export) Head() []byte {
	return signedExport(exportHead, exportRecord{Cluster: e.Cluster, Name: e.Name, By: []byte(e.By), At: e.At.Unix(), Records: e.Records})
}

// End returns the bytes that the exporting peer signs at the end of the export.
func (e Export) End() []byte {
	return signedExport(exportEnd, exportRecord{e.Cluster, e.Name, []byte(e.By), e.At.Unix(), e.Pins, e.Digest[:], e.Records})
}

func signedExport(domain string, r exportRecord) []byte {
	b, err := cbor.Marshal(r)
	if err != nil {
		panic(err) // cannot happen, because the record contains only strings, bytes and numbers
	}
	return append(append([]byte(domain), 0), b...)
}

// Verify checks that the exporting peer has signed the bytes that Head or End returned.
func (e Export) Verify(message, signature []byte) error {
	key, err := e.By.ExtractPublicKey()
	if err != nil {
		return Invalid("export by %s: %v", e.By, err)
	}
	if ok, err := key.Verify(message, signature); err != nil || !ok {
		return Invalid("the export has no valid signature of %s", e.By)
	}
	return nil
}

// ExportDigest computes a SHA-256 digest of pins, which must be added in the order of
// their keys. It hashes each key and value, preceded by the length as 4 bytes in big
// endian.
type ExportDigest struct {
	h    hash.Hash
	last string
	n    uint64
}

// Add adds the next pin to the digest. The pins must be sorted by key.
func (d *ExportDigest) Add(p Pin) error {
	value, err := p.WithoutUnlisted().Encode()
	if err != nil {
		return err
	}

	if p.Had {
		value = append(value, 1)
	}
	if p.Uploaded {
		value = append(value, 2)
	}

	key := p.Key()
	if d.h == nil {
		d.h = sha256.New()
	} else if key <= d.last {
		return Invalid("pin %s is out of order: an export must be sorted by key", p.CID)
	}

	d.last = key
	d.n++
	for _, b := range [][]byte{[]byte(key), value} {
		var size [4]byte
		binary.BigEndian.PutUint32(size[:], uint32(len(b)))
		d.h.Write(size[:])
		d.h.Write(b)
	}
	return nil
}

// Sum returns the number of pins and their digest.
func (d *ExportDigest) Sum() (n uint64, digest [32]byte) {
	if d.h == nil {
		return 0, sha256.Sum256(nil)
	}
	d.h.Sum(digest[:0])
	return d.n, digest
}

// Import is the result of an import, or of a dry run that changed nothing.
type Import struct {
	DryRun  bool   `json:"dry_run"`
	Lines   uint64 `json:"lines"`
	Records uint64 `json:"records,omitempty"` // number of sources and rules that were added or replaced
	Added   uint64 `json:"added"`
	Same    uint64 `json:"same"`    // number of pins that already existed with the same options
	Kept    uint64 `json:"kept"`    // number of pins that already existed with other options and were not changed
	Changed uint64 `json:"changed"` // number of pins that already existed with other options and were replaced
	Expired uint64 `json:"expired"` // number of pins that were not added because they have expired
	Dropped uint64 `json:"dropped"` // number of members that were removed from Pin.Include, because they are not in this cluster
	// Bad is the number of invalid lines. BadLines contains the first MaxBadLines of
	// them.
	Bad      uint64    `json:"bad"`
	BadLines []BadLine `json:"bad_lines"`
	Source   string    `json:"source"`       // program that wrote the imported file, either pinfold or ipfs-cluster
	Signed   bool      `json:"signed"`       // whether the signatures and the digest of the imported file are valid
	By       string    `json:"by,omitempty"` // peer that signed the file, according to its first line
	At       time.Time `json:"at,omitzero"`  // when the file was written, according to its first line
	Member   bool      `json:"member"`       // whether the peer that signed the file is a member of the cluster

	// These two are set if most pins from ipfs-cluster have another number of copies than new pins get here.
	UsualReplication  string `json:"usual_replication,omitempty"`  // that of the old pins, such as "all" or "2..3"
	PolicyReplication string `json:"policy_replication,omitempty"` // that of the policy

	Move *Move `json:"move,omitempty"` // only for pins from ipfs-cluster

	Policy *ImportedPolicy `json:"policy,omitempty"` // only if the export has another policy than this cluster
}

// ImportedPolicy compares the policy in an export with that of the cluster. An import changes no policy.
type ImportedPolicy struct {
	Differences    []PolicyDifference `json:"differences,omitempty"`
	Restore        []string           `json:"restore,omitempty"`         // the arguments of "policy set" that restore the exported policy; never public=true
	LosesIsolation bool               `json:"loses_isolation,omitempty"` // whether only the exported cluster was isolated
	Error          string             `json:"error,omitempty"`           // why the exported policy cannot be read
}

// PolicyDifference is a key of the policy that has another value in an export.
type PolicyDifference struct {
	Key      string `json:"key"`
	Exported string `json:"exported"`
	Here     string `json:"here"`
}

// BadLine is an invalid line of an import, which was skipped.
type BadLine struct {
	Line  uint64 `json:"line"`
	Value string `json:"value"` // CID in the line, or the beginning of the line if it contains no valid pin
	Error string `json:"error"`
}

// MaxBadLines is the maximum length of Import.BadLines.
const MaxBadLines = 20

// AddBadLine counts a skipped line, and adds it to BadLines if there is room.
func (i *Import) AddBadLine(line uint64, value string, err error) {
	i.Bad++
	if len(value) > 200 {
		value = fmt.Sprintf("%.200s…", value)
	}
	if len(i.BadLines) < MaxBadLines {
		i.BadLines = append(i.BadLines, BadLine{line, value, err.Error()})
	}
}

// ImportOptions decide how an import changes the pinset.
type ImportOptions struct {
	DryRun  bool // only count what the import would do, without changing anything
	Replace bool // replace existing pins that have other options

	Gateway string // if set, replaces Pin.Gateway in all lines

	OldPeers OldPeers // wins over what the members say about themselves
}

// ImportLine is one line of an import, with either a pin or an error.
type ImportLine struct {
	Line uint64 // line number, counted from 1
	Text string // CID in the line, or the beginning of the line if it contains no valid pin
	Pin  Pin
	Err  error
	// Foreign reports whether the pin comes from ipfs-cluster. Such a pin has no Salt yet.
	Foreign bool
	// Public reports whether strangers know the CID already: it comes from a published list, or from a public cluster.
	Public bool
	// OldHolders has the peers of ipfs-cluster to which such a pin was allocated.
	OldHolders []peer.ID
	// Records is set only for the lines of an export that come before its pins; see Export.Records.
	Records map[string][]byte
}
