package api

import (
	"bytes"
	"encoding/json"
	"path"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Pin is a pin in a response. Its JSON object is a pinset.PinObject.
type Pin struct {
	pinset.Pin
	Allocations []peer.ID      // members that are assigned to the pin; set only if the request asks for them
	Change      *pinset.Change // change of the pinset that the request has made; nil if it changed nothing

	// Changed lists the names of the options that a request with merge=true has changed. It
	// is nil if the CID was not pinned before.
	Changed []string
}

// NewChange returns the JSON object of a change, or nil if nothing was changed.
func NewChange(c pinset.ChangeID) *pinset.Change {
	if !c.Head.Defined() {
		return nil
	}
	return &pinset.Change{Author: c.Author.String(), Seq: c.Seq, Head: c.Head.String()}
}

func (p Pin) object() pinset.PinObject {
	o := p.Object()
	o.Allocations = append(o.Allocations, p.Allocations...)
	o.Change = p.Change
	o.Changed = p.Changed
	return o
}

// MarshalJSON returns the pin as a pinset.PinObject.
func (p Pin) MarshalJSON() ([]byte, error) { return new(Encoder).Pin(nil, p), nil }

// UnmarshalJSON reads a pin from a pinset.PinObject.
func (p *Pin) UnmarshalJSON(text []byte) error {
	var o pinset.PinObject
	err := json.Unmarshal(text, &o)
	if err == nil {
		p.Allocations = o.Allocations
		p.Change = o.Change
		p.Changed = o.Changed
		p.Pin, err = o.Pin()
	}
	return err
}

// An export consists of JSON lines. The first line is an ExportHead, the last line is an
// ExportEnd, and the lines between them are the pins, sorted by key. If there are many records,
// lines of ExportRecords come before the pins.

// ExportHead is the first line of an export.
type ExportHead struct {
	Version int `json:"pinfold_export"` // version of the export format, always ExportVersion
	pinset.Export
	RecordLines int    `json:"record_lines,omitempty"` // number of following lines with the records, if these are too many for this line
	Signature   []byte `json:"signature"`
	Published   bool   `json:"published,omitempty"` // whether the lines were read from a published list; not signed
}

// IsPublic reports whether strangers know the CIDs of an export. A missing policy proves nothing: a published
// list has none, but neither has the export of a private cluster in formats 1 to 3.
func (h ExportHead) IsPublic() bool {
	if h.Records[identity.PolicyKey] == nil {
		return h.Published
	}
	policy, err := identity.DecodePolicy(h.Records[identity.PolicyKey])
	return err == nil && policy.Public && !policy.Isolated
}

// ExportRecords is a line with some of the records of an export.
type ExportRecords struct {
	Records map[string][]byte `json:"pinfold_export_records"`
}

// ExportVersion is the version of the export format.
const ExportVersion = 1

// ExportEnd is the last line of an export.
type ExportEnd struct {
	Pins      *uint64 `json:"pinfold_export_pins"`
	Digest    string  `json:"digest"` // digest of all pins in the export, in hex
	Signature []byte  `json:"signature"`
}

// DecodeForeignPin decodes a line of an export by pinfold or ipfs-cluster. It returns an
// error for unknown fields, and for the types that ipfs-cluster uses for sharded pins.
func DecodeForeignPin(line []byte) (p Pin, err error) {
	var o pinset.PinObject
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(&o); err != nil {
		return p, pinset.Invalid("the line is not an item: %v", err)
	}
	if o.CID == "" {
		return p, pinset.Invalid("cid: missing")
	}
	if o.Type != "" && o.Type != "pin" {
		return p, pinset.Errorf(pinset.KindRefused, "type %q: pinfold supports only type pin, and no sharded pins", o.Type)
	}
	if o.Max == 0 && o.Min > 0 {
		o.Max = o.Min
	}
	if a, err := pinset.ParseAddress(o.CID); err == nil && a.Path != "" {
		o.Address = path.Clean(a.String())
		o.CID = pinset.AliasCID(o.Address).String()
	} else if err == nil {
		o.CID = a.Root.String()
	}
	if p.Pin, err = o.Pin(); err != nil {
		return p, pinset.Wrap(pinset.KindInvalid, err, "cid %q", o.CID)
	}

	p.Allocations = o.Allocations
	p.Normalise()
	check := p.Pin
	check.Include = nil // accept unknown members, because the import removes them
	return p, check.Validate()
}
