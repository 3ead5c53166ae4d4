package pinset

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

// An address with a path is accepted before anybody knows to which CID it leads. Its pin is an alias: it
// has the options and the Address, a CID that no data has, and no holders. Only people write aliases.
// Package internal/cluster/paths derives the rest: a pin of each folder block on the path, a pin of the target,
// and the Resolution.
//
// A client that knows the target pins that CID, with the Address. Such a pin needs only the folder pins.

const (
	MaxAddress = 2048 // maximum length of Pin.Address, in bytes
	MaxFolders = 128  // maximum number of blocks on a path, without the target
	maxCID     = 160  // maximum length of a CID on a path, in bytes, so that its pin has a valid key
)

// FolderName is the name of each pin of a folder block.
const FolderName = "a folder on a pinned path"

// At returns the parts of the pin's Address. The root is undefined if the pin has none.
func (p Pin) At() Address { return splitAddress(p.Address) }

func splitAddress(text string) Address {
	first, below, _ := strings.Cut(text, "/")
	root, err := ParseCID(first)
	if err != nil {
		return Address{}
	}
	return Address{Root: root, Path: below}
}

// Addresses returns all addresses under which a user has asked for a pin.
func (p Pin) Addresses() []Address {
	if !AddressPins.Includes(&p) {
		return nil
	}
	all := []Address{p.At()}
	for _, text := range p.AlsoAt {
		all = append(all, splitAddress(text))
	}
	return all
}

// withAddressesOf returns p with the addresses of an old pin, followed by its own.
func (p Pin) withAddressesOf(old Pin) Pin {
	if !AddressPins.Includes(&old) {
		return p
	}
	own := p.Addresses()
	p.Address = old.Address
	p.AlsoAt = slices.Clone(old.AlsoAt)
	known := p.Addresses()
	for _, a := range own {
		if !slices.ContainsFunc(known, func(k Address) bool { return k.V1() == a.V1() }) {
			p.AlsoAt = append(p.AlsoAt, a.String())
		}
	}
	return p
}

// HasAddress reports whether one of a pin's addresses can mean the given one, which is ROOT/PATH.
func (p Pin) HasAddress(address string) bool {
	want := splitAddress(address).V1()
	return slices.ContainsFunc(p.Addresses(), func(a Address) bool { return slices.Contains(a.V1().Readings(), want) })
}

// WasAskedAs is like HasAddress, but cuts no address at ? or #.
func (p Pin) WasAskedAs(address string) bool {
	want := splitAddress(address).V1()
	return slices.ContainsFunc(p.Addresses(), func(a Address) bool { return a.spells(want) })
}

// IsAt reports whether a pin has exactly an address, or keeps the data there. Without a target, that is
// the same as WasAskedAs.
func (p Pin) IsAt(ctx context.Context, state RecordReader, address string) bool {
	want := splitAddress(address).V1()
	return slices.ContainsFunc(p.Addresses(), func(a Address) bool {
		r, _ := ResolutionOf(ctx, state, a.Alias()) // has no target after an error
		if r.Target == "" {
			return a.spells(want)
		}
		return a.V1() == want || slices.Index(a.V1().Readings(), want) == int(r.Reading)
	})
}

func (a Address) spells(want Address) bool {
	return V1(a.Root) == want.Root && (a.Path == want.Path || percentDecoded(a.Path) == want.Path)
}

// validateAddress returns an error unless each address has the form ROOT/PATH, and an alias has the CID of its address.
func (p Pin) validateAddress() error {
	if p.IsAlias() && (p.Address == "" || p.CID != p.At().Alias() || len(p.AlsoAt) > 0) {
		return Invalid("cid %s: it stands for an address with a path, and names no data", p.CID).WithHint("use the address itself")
	}
	if p.Address == "" && len(p.AlsoAt) == 0 {
		return nil
	}

	total := 0
	for _, address := range append([]string{p.Address}, p.AlsoAt...) {
		if err := text("address", address, MaxAddress); err != nil {
			return err
		}
		if splitAddress(address).Path == "" {
			return Invalid("address %q: want a CID, a slash and a path", address)
		}
		total += len(address)
	}
	if total > MaxValue*3/4 {
		return Invalid("%s is already pinned under %d other paths, and one item can have no more", p.CID, len(p.AlsoAt)).
			WithHint("add the paths as a list, which has no such limit")
	}
	return nil
}

// V1 returns the same value for all spellings of an address's root.
func (a Address) V1() Address {
	if !a.Root.Defined() {
		return Address{}
	}
	return Address{Root: V1(a.Root), Path: a.Path}
}

// Readings returns the ways to interpret a URL or a stored address: with its path taken literally, then
// percent-decoded, and then also without a URL's query and fragment. Callers use the first one that
// exists.
func (a Address) Readings() []Address {
	all := []Address{a}
	withoutQuery := a.Path
	if i := strings.IndexAny(a.Path, "?#"); i >= 0 {
		withoutQuery = a.Path[:i]
	}

	for _, text := range []string{a.Path, withoutQuery} {
		if decoded, err := url.PathUnescape(text); err == nil {
			text = decoded
		}
		a.Path = path.Clean("/" + text)[1:]
		if !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// A family is one user's pins with an address, and the targets and folder pins that they share. Its
// name is a hash of the user.

// FamilyOf returns the family of an owner, which can be that of a target or a folder pin.
func FamilyOf(owner string) string {
	if purpose := PurposeOf(owner); purpose == PurposeTarget || purpose == PurposeFolder {
		name, _ := purpose.NameOf(owner)
		family, _, _ := strings.Cut(name, ".")
		return family
	}
	return fmt.Sprintf("%.12x", sha256.Sum256([]byte(UserOf(owner))))
}

// OwnerOfTargets returns the owner of the targets of an owner's aliases.
func OwnerOfTargets(owner string) string { return TargetOwner + FamilyOf(owner) }

// OwnerOfFolders returns the owner of the folder pins for an owner's addresses below a root.
func OwnerOfFolders(owner string, root cid.Cid) string {
	return fmt.Sprintf("%s%s.%.12x", FolderOwner, FamilyOf(owner), sha256.Sum256(V1(root).Bytes()))
}

// BlockCID returns the raw CID of a block. A recursive pin of it keeps only that block.
func BlockCID(linked cid.Cid) cid.Cid { return cid.NewCidV1(cid.Raw, linked.Hash()) }

// NamesData reports whether a path may lead to a CID, or through it.
func NamesData(k cid.Cid) bool {
	isInternal := IsAliasCID(k) || strings.HasPrefix(k.KeyString(), placeholderCIDs)
	return k.Defined() && !isInternal && k.Type() != cid.Libp2pKey && k.ByteLen() <= maxCID
}

// Resolution says where an address with a path leads. It follows from the folder blocks alone, so every
// writer computes the same one. The zero value means that the path is not resolved.
type Resolution struct {
	Folders []string `cbor:"folders,omitempty" json:"folders,omitempty"` // CIDs of the blocks that were read, the root first and as CIDv1
	Target  string   `cbor:"target,omitempty" json:"target,omitempty"`   // CID at the end of the path
	Reading uint8    `cbor:"reading,omitempty" json:"reading,omitempty"` // 0 if the path exists as it is, and more if it exists as that of a URL
	Wrong   string   `cbor:"wrong,omitempty" json:"wrong,omitempty"`     // why the path leads nowhere
}

// Resolutions are stored under the CID of the address's alias, and never removed.
const Resolutions RecordKind[Resolution] = "path"

// Exists reports whether a path is resolved, which includes that it is wrong.
func (r Resolution) Exists() bool { return r.Target != "" || r.Wrong != "" }

// TargetCID returns the target, or cid.Undef.
func (r Resolution) TargetCID() cid.Cid {
	k, _ := ParseCID(r.Target) // the result is cid.Undef after an error
	return k
}

// FolderCIDs returns the CIDs by which the folder blocks are linked.
func (r Resolution) FolderCIDs() []cid.Cid {
	all := make([]cid.Cid, len(r.Folders))
	for i, text := range r.Folders {
		all[i], _ = ParseCID(text) // isWellFormed refuses cid.Undef
	}
	return all
}

func (r Resolution) isWellFormed() bool {
	namesNoData := func(k cid.Cid) bool { return !NamesData(k) }
	if len(r.Folders) > MaxFolders || slices.ContainsFunc(r.FolderCIDs(), namesNoData) {
		return false
	}
	if r.Wrong != "" {
		return r.Target == "" && text("reason", r.Wrong, MaxAddress) == nil
	}
	return len(r.Folders) > 0 && NamesData(r.TargetCID())
}

// RecordReader reads the records of the replicated state whose keys have a prefix.
type RecordReader interface {
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
}

// ResolutionOf returns the resolution for the CID of an alias. A malformed record counts as none.
func ResolutionOf(ctx context.Context, state RecordReader, alias cid.Cid) (Resolution, error) {
	id := CIDText(alias)
	entries, err := state.Records(ctx, Resolutions.Key(id))
	if r := Resolutions.Decode(entries)[id]; r.isWellFormed() {
		return r, err
	}
	return Resolution{}, err
}

// AliasOfResolution returns the CID of the alias whose resolution has the given key, or cid.Undef.
func AliasOfResolution(key string) cid.Cid {
	if !strings.HasPrefix(key, Resolutions.Prefix()) {
		return cid.Undef
	}
	_, id, _ := ParseRecordKey(key) // the state has only valid keys
	if k, err := ParseCID(id); err == nil && IsAliasCID(k) {
		return k
	}
	return cid.Undef
}

// Alias returns the CID of the address's alias.
func (a Address) Alias() cid.Cid { return AliasCID(a.String()) }

// DataOf returns the target if k is the CID of an alias that has one, and otherwise k.
func DataOf(ctx context.Context, state RecordReader, k cid.Cid) (cid.Cid, error) {
	if !IsAliasCID(k) {
		return k, nil
	}
	r, err := ResolutionOf(ctx, state, k)
	return cmp.Or(r.TargetCID(), k), err
}

// TargetLayout says how a target was cut into parts. The history has only aliases, so this record stands in
// for a split target that is not pinned, until an alias is restored or imported.
type TargetLayout struct {
	Size     uint64 `cbor:"size,omitempty"`
	Raid     Raid   `cbor:"raid,omitempty"`
	Scale    uint8  `cbor:"scale,omitempty"`
	Parts    uint32 `cbor:"parts"`
	Manifest string `cbor:"manifest"`
	PartSet  string `cbor:"partset,omitempty"`
}

// Layouts are stored under Pin.LayoutID.
const Layouts RecordKind[TargetLayout] = "layout"

// LayoutID returns the ID of a target's layout.
func (p Pin) LayoutID() string { return p.keyHash() }

// SaveLayout returns the change that stores the layout of a target with a manifest.
func (p Pin) SaveLayout() (Op, error) {
	return Layouts.Set(p.LayoutID(), TargetLayout{Size: p.Size, Raid: p.Raid, Scale: p.Scale, Parts: p.Parts, Manifest: p.Manifest, PartSet: p.PartSet})
}

// WithLayout returns a target with its stored layout, if there is one that fits its options.
func (p Pin) WithLayout(ctx context.Context, state RecordReader) (Pin, error) {
	entries, err := state.Records(ctx, Layouts.Key(p.LayoutID()))
	l := Layouts.Decode(entries)[p.LayoutID()]
	if l.Manifest == "" || p.Raid != 0 && p.Raid != l.Raid {
		return p, err
	}

	split := p
	split.Split = true
	split.Raid = l.Raid
	split.Size = l.Size
	split.Scale = l.Scale
	split.Parts = l.Parts
	split.Manifest = l.Manifest
	split.PartSet = l.PartSet
	if split.Validate() != nil {
		return p, nil
	}
	return split, nil
}

// AddressFinder is the part of the replicated state that FindAddress reads.
type AddressFinder interface {
	PinFinder
	RecordReader
}

// FindAddress returns the CID to which an address leads, or a beginning of it, if that is pinned under
// this address. Otherwise it returns cid.Undef.
func FindAddress(ctx context.Context, state AddressFinder, a Address) (cid.Cid, error) {
	address := a.Root.String()
	for name := range strings.SplitSeq(a.Path, "/") {
		address += "/" + name
		if name == "" || len(address) > MaxAddress {
			break
		}

		for p, err := range state.QueryPins(ctx, PinQuery{Address: address}) {
			if err != nil {
				return cid.Undef, err
			}
			if k, err := p.targetAt(ctx, state, splitAddress(address).V1()); err != nil || k.Defined() {
				return k, err
			}
		}
	}
	return cid.Undef, nil
}

// targetAt returns the CID that a pin keeps under exactly this address, or cid.Undef.
func (p Pin) targetAt(ctx context.Context, state RecordReader, want Address) (cid.Cid, error) {
	for _, a := range p.Addresses() {
		reading := slices.Index(a.V1().Readings(), want)
		if reading < 0 {
			continue
		}
		if r, err := ResolutionOf(ctx, state, a.Alias()); err != nil || int(r.Reading) == reading {
			return r.TargetCID(), err
		}
	}
	return cid.Undef, nil
}

// AddressPinOf returns the pin that a change writes, if it is one of the AddressPins. It is quick for most others.
func AddressPinOf(op Op) (Pin, bool) {
	if !bytes.Contains(op.Value, []byte("addr")) {
		return Pin{}, false
	}
	p, err := Check(op.Key, op.Value)
	return p, err == nil && AddressPins.Includes(&p)
}

// MatchesHash reports whether data has a hash.
func MatchesHash(hash multihash.Multihash, data []byte) bool {
	want := cid.NewCidV1(cid.Raw, hash)
	got, err := want.Prefix().Sum(data)
	return err == nil && got.Equals(want)
}
