package pinset

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
)

// PinObject is a pin as JSON. It begins with the fields that a pin has in ipfs-cluster,
// in the same order. The fields after timestamp exist only in pinfold.
type PinObject struct {
	Min         int               `json:"replication_factor_min"` // minimum number of copies; 0 means the cluster's default, and -1 means a copy on every member
	Max         int               `json:"replication_factor_max"` // number of copies that the cluster makes; 0 means the cluster's default, and -1 means a copy on every member
	Name        string            `json:"name"`
	Mode        Mode              `json:"mode"`             // recursive or direct
	ShardSize   uint64            `json:"shard_size"`       // always 0, because pinfold has no sharded pins
	Include     []peer.ID         `json:"user_allocations"` // peer IDs of the members that always hold the pin
	ExpireAt    time.Time         `json:"expire_at"`        // when the pin expires; the zero time, with the year 1, means never
	Metadata    map[string]string `json:"metadata"`
	Update      *string           `json:"pin_update"` // always null; the field exists for clients of ipfs-cluster
	Origins     []string          `json:"origins"`    // multiaddresses of peers that have the data
	CID         string            `json:"cid"`
	Type        string            `json:"type"`        // always "pin"; the field exists for clients of ipfs-cluster
	Allocations []peer.ID         `json:"allocations"` // peer IDs of the members that are assigned to the pin, if the request asks for them
	MaxDepth    int               `json:"max_depth"`   // number of levels of the DAG that the pin keeps below the root; -1 (all levels) for recursive pins, 0 for direct pins
	Reference   *string           `json:"reference"`   // always null; the field exists for clients of ipfs-cluster
	Timestamp   time.Time         `json:"timestamp"`   // when the pin was created
	pinFields
	Private     bool     `json:"private,omitempty"`      // whether the item is encrypted
	ReadingKeys []string `json:"reading_keys,omitempty"` // IDs of the keys that open this version of a private item
	Change      *Change  `json:"change,omitempty"`       // change of the pinset that the request has made
	Changed     []string `json:"changed,omitzero"`       // names of the options that a request with merge=true has changed
}

// pinFields is a Pin without its methods, so that package json encodes its fields.
type pinFields Pin

// Change identifies a change of the pinset.
type Change struct {
	Author string `json:"author"` // ID of the peer that accepted the change
	Seq    uint64 `json:"seq"`    // sequence number among the author's changes
	Head   string `json:"head"`   // CID of the delta that contains the change
}

// Object returns the JSON object of the pin.
func (p Pin) Object() PinObject {
	o := PinObject{
		Min: p.Replication.Min, Max: p.Replication.Max, Name: p.Name, Mode: p.Mode, Include: append([]peer.ID{}, p.Include...), ExpireAt: p.ExpireAt,
		Metadata: p.Metadata, Origins: append([]string{}, p.Origins...), CID: p.CID.String(), Type: "pin", Allocations: []peer.ID{},
		MaxDepth: -1, Timestamp: p.Created, pinFields: pinFields(p), Private: p.IsPrivate(), ReadingKeys: p.ReadingKeys(),
	}
	if o.ExpireAt.Year() > 9999 { // JSON does not support years after 9999
		o.ExpireAt = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	}
	if o.Metadata == nil {
		o.Metadata = map[string]string{}
	}
	if p.Mode == Direct {
		o.MaxDepth = 0
	}
	return o
}

// Pin returns the pin that the object describes, or an error if its CID is invalid.
func (o *PinObject) Pin() (p Pin, err error) {
	p = Pin(o.pinFields)
	p.Name = o.Name
	p.Mode = o.Mode
	p.Replication = Replication{o.Min, o.Max}
	p.Created = o.Timestamp.UTC()
	p.ExpireAt = o.ExpireAt.UTC()
	if len(o.Include) > 0 {
		p.Include = o.Include
	}
	if len(o.Origins) > 0 {
		p.Origins = slices.Clip(o.Origins)
	}
	if len(o.Metadata) > 0 {
		p.Metadata = o.Metadata
	}

	if p.CID, err = cid.Decode(o.CID); err == nil && o.Private {
		p = p.AsPrivate(o.ReadingKeys)
	}
	return p, err
}

func (p Pin) MarshalJSON() ([]byte, error) { return json.Marshal(p.Object()) }

func (p *Pin) UnmarshalJSON(text []byte) error {
	var o PinObject
	err := json.Unmarshal(text, &o)
	if err == nil {
		*p, err = o.Pin()
	}
	return err
}
