package identity

import (
	"bytes"
	"cmp"
	"crypto/subtle"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// ClusterID identifies a cluster. It is the CID of the founding record (CIDv1, dag-cbor,
// sha2-256, in base32).
type ClusterID string

// ParseClusterID returns an error if the text does not have the form of a cluster id.
func ParseClusterID(text string) (ClusterID, error) {
	c, err := cid.Decode(text)
	if err != nil || c.Version() != 1 || c.Type() != cid.DagCBOR || c.String() != text {
		return "", fmt.Errorf("cluster id %q: want a CID that starts with bafyrei", text)
	}
	return ClusterID(text), nil
}

// MaxName is the maximum length of the name of a cluster or member, in bytes.
const MaxName = 64

// ErrOlder means that a cluster has the rules of a version from before the first release.
var ErrOlder = errors.New("the cluster was founded by an early version of pinfold, in which a member's rights never ended")

// foundingVersion is the version of the founding record. Clusters of version 1 had no steward.
const foundingVersion = 2

const foundingContext = "pinfold/founding/1\x00"

// Founding is the signed founding record of a cluster. Its hash is the cluster id.
type Founding struct {
	id        ClusterID
	founder   peer.ID
	name      string
	policy    Policy
	admission []byte // hash that identifies the rendezvous key; see RendezvousKey.admissionHash
	file      []byte // result of Marshal
}

type foundingRecord struct {
	Version   uint64          `cbor:"v"`
	Name      string          `cbor:"name"`
	Created   uint64          `cbor:"created"` // time of creation, in Unix seconds
	Founder   peer.ID         `cbor:"founder"`
	Admission []byte          `cbor:"admission"`
	Policy    cbor.RawMessage `cbor:"policy"`
}

type foundingFile struct {
	Record    []byte `cbor:"record"`
	Signature []byte `cbor:"sig"`
}

// FoundCluster creates the founding record of a new cluster with the policy p.
func FoundCluster(k Key, name string, s RendezvousKey, p Policy, now time.Time) (*Founding, error) {
	if err := checkName("cluster", name); err != nil {
		return nil, fmt.Errorf("found cluster: %w", err)
	}
	policy, err := p.Encode()
	if err != nil {
		return nil, fmt.Errorf("found cluster: %w", err)
	}

	payload, err := cbor.Marshal(foundingRecord{
		Version: foundingVersion, Name: name, Created: uint64(max(now.Unix(), 0)), Founder: k.ID(),
		Admission: s.admissionHash(), Policy: policy,
	})
	if err != nil {
		return nil, fmt.Errorf("found cluster: %w", err)
	}

	id, err := clusterID(payload)
	if err != nil {
		return nil, err
	}

	sig, err := k.private.Sign([]byte(foundingContext + string(id)))
	if err != nil {
		return nil, fmt.Errorf("found cluster: %w", err)
	}

	raw, err := cbor.Marshal(foundingFile{Record: payload, Signature: sig})
	if err != nil {
		return nil, fmt.Errorf("found cluster: %w", err)
	}
	return ParseFounding(raw)
}

// ParseFounding decodes the result of Marshal. The caller must check that the record has
// the expected cluster id.
func ParseFounding(raw []byte) (*Founding, error) {
	var file foundingFile
	if extra, err := decodeExact(raw, &file); err != nil || len(extra) > 0 {
		return nil, fmt.Errorf("decode founding record: %w", cmp.Or(err, cbor.ErrNotCanonical))
	}

	var r foundingRecord
	if _, err := decodeExact(file.Record, &r); err != nil {
		return nil, fmt.Errorf("decode founding record: %w", err)
	}
	if r.Version < foundingVersion {
		return nil, ErrOlder
	}
	if r.Version > foundingVersion {
		return nil, fmt.Errorf("decode founding record: version %d: %w", r.Version, ErrNewer)
	}
	if err := checkName("cluster", r.Name); err != nil {
		return nil, fmt.Errorf("decode founding record: %w", err)
	}

	policy, err := DecodePolicy(r.Policy)
	if err != nil {
		return nil, fmt.Errorf("decode founding record: %w", err)
	}
	if checkPeer(r.Founder) != nil || len(r.Admission) != 32 || r.Created > maxUnix {
		return nil, errors.New("decode founding record: the founder, the hash of the rendezvous key or the time is invalid")
	}

	id, err := clusterID(file.Record)
	if err != nil {
		return nil, err
	}

	public, err := r.Founder.ExtractPublicKey()
	if err != nil {
		return nil, fmt.Errorf("decode founding record: %w", err)
	}
	if ok, err := public.Verify([]byte(foundingContext+string(id)), file.Signature); err != nil || !ok {
		return nil, fmt.Errorf("decode founding record of %s: %w", id, ErrForged)
	}

	return &Founding{
		id: id, founder: r.Founder, name: r.Name, policy: policy,
		admission: r.Admission, file: bytes.Clone(raw),
	}, nil
}

// Isolated reports whether the cluster keeps its CIDs and data among its members.
func (f *Founding) Isolated() bool { return f.policy.Isolated }

// ID returns the cluster id.
func (f *Founding) ID() ClusterID { return f.id }

// Founder returns the peer that founded the cluster.
func (f *Founding) Founder() peer.ID { return f.founder }

// Name returns the name of the cluster.
func (f *Founding) Name() string { return f.name }

// CheckRendezvousKey returns ErrRendezvousKey if s is not the rendezvous key of this cluster.
func (f *Founding) CheckRendezvousKey(s RendezvousKey) error {
	if subtle.ConstantTimeCompare(s.admissionHash(), f.admission) != 1 {
		return ErrRendezvousKey
	}
	return nil
}

// Marshal returns the encoded record with its signature.
func (f *Founding) Marshal() []byte { return bytes.Clone(f.file) }

func clusterID(payload []byte) (ClusterID, error) {
	h, err := multihash.Sum(payload, multihash.SHA2_256, -1)
	if err != nil {
		return "", fmt.Errorf("hash founding record: %w", err)
	}
	return ClusterID(cid.NewCidV1(cid.DagCBOR, h).String()), nil
}

func checkName(what, name string) error {
	if name == "" || len(name) > MaxName {
		return fmt.Errorf("want a %s name with at least 1 and %s", what, pinset.AtMostLetters(MaxName))
	}
	if !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) || strings.TrimSpace(name) != name {
		return fmt.Errorf("%s name %q: want no control characters, and no spaces at the start or end", what, name)
	}
	return nil
}

// Policy returns the policy with which the cluster has begun.
func (f *Founding) Policy() Policy { return f.policy }
