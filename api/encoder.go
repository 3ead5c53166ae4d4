package api

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Encoder appends the JSON objects of pins to a buffer. It is fast, because lists can have a
// million pins. The zero Encoder is ready to use. It is not safe for concurrent use.
type Encoder struct {
	peers map[peer.ID]string
	rest  pinset.Pin // fields of the current pin that Encoder leaves to encoding/json
}

// Pin appends the JSON object of a pin to b.
func (e *Encoder) Pin(b []byte, p Pin) []byte {
	if p.Changed != nil || p.IsPrivate() || p.ExpireAt.Year() > 9999 || e.hasRareFields(p.Pin) {
		text, _ := json.Marshal(p.object()) // cannot fail for a valid pin
		return append(b, text...)
	}

	b = append(b, `{"replication_factor_min":`...)
	b = strconv.AppendInt(b, int64(p.Replication.Min), 10)
	b = append(b, `,"replication_factor_max":`...)
	b = strconv.AppendInt(b, int64(p.Replication.Max), 10)
	b = append(b, `,"name":`...)
	b = appendText(b, p.Name)
	b = append(b, `,"mode":"recursive","shard_size":0,"user_allocations":`...)
	b = appendList(b, p.Include, e.appendPeer)
	b = append(b, `,"expire_at":`...)
	b = appendTime(b, p.ExpireAt)
	b = append(b, `,"metadata":{},"pin_update":null,"origins":[],"cid":`...)
	b = appendCID(b, p.CID)
	b = append(b, `,"type":"pin","allocations":`...)
	b = appendList(b, p.Allocations, e.appendPeer)
	b = append(b, `,"max_depth":-1,"reference":null,"timestamp":`...)
	b = appendTime(b, p.Created)
	if p.Owner != "" {
		b = appendText(append(b, `,"owner":`...), p.Owner)
	}
	if len(p.Tags) > 0 {
		b = appendList(append(b, `,"tags":`...), p.Tags, appendText)
	}
	if p.Size > 0 {
		b = strconv.AppendUint(append(b, `,"size":`...), p.Size, 10)
	}
	if p.Salt > 0 {
		b = strconv.AppendUint(append(b, `,"salt":`...), uint64(p.Salt), 10)
	}
	if p.Rescued {
		b = append(b, `,"rescued":true`...)
	}
	if p.Had {
		b = append(b, `,"had":true`...)
	}
	if p.Change != nil {
		change, _ := json.Marshal(p.Change) // cannot fail, because it contains only strings and a number
		b = append(append(b, `,"change":`...), change...)
	}
	return append(b, '}')
}

// Status appends the same JSON object as Marshal(NewStatus(s)).
func (e *Encoder) Status(b []byte, s pinset.Summary) []byte { return e.StatusWith(b, s, Translate(&s)) }

// StatusWith is like Status, for a caller that has already called Translate. It sorts m.
func (e *Encoder) StatusWith(b []byte, s pinset.Summary, m PeerMap) []byte {
	if len(s.Pins) == 0 || s.Split != nil || s.Remnant != nil || s.Path != nil || e.hasRareFields(s.Pins[0]) {
		text, _ := Marshal(newStatus(s, m)) // cannot fail for valid pins
		return append(b, text...)
	}

	b = appendCID(append(b, `{"cid":`...), s.CID)
	b = appendText(append(b, `,"name":`...), s.Pins[0].Name)
	b = appendTime(append(b, `,"origins":[],"created":`...), s.Pins[0].Created)
	b = e.holdings(append(b, `,"metadata":{},"peer_map":`...), m.Entries)
	if len(m.Details) > 0 {
		b = e.holdings(append(b, `,"peer_details":`...), m.Details)
	}

	b = strconv.AppendInt(append(b, `,"replication_factor_min":`...), int64(s.Want.Min), 10)
	b = strconv.AppendInt(append(b, `,"replication_factor_max":`...), int64(s.Want.Max), 10)
	b = appendList(append(b, `,"pins":`...), s.Pins, func(b []byte, p pinset.Pin) []byte { return e.Pin(b, Pin{Pin: p}) })
	b = appendList(append(b, `,"allocations":`...), s.Allocation, e.appendPeer)
	b = strconv.AppendInt(append(b, `,"copies":`...), int64(s.Copies), 10)
	b = strconv.AppendInt(append(b, `,"short":`...), int64(s.Short), 10)
	if s.Reason != "" {
		b = appendText(append(b, `,"short_reason":`...), s.Reason)
	}
	if s.Shortage != pinset.NoReason {
		b = appendText(append(b, `,"reason":`...), s.Shortage.String())
	}
	if s.Had {
		b = append(b, `,"had":true`...)
	}
	if !s.Since.IsZero() {
		b = appendTime(append(b, `,"short_since":`...), s.Since)
	}
	if len(s.StandIns) > 0 {
		b = appendList(append(b, `,"stand_ins":`...), s.StandIns, e.appendPeer)
	}

	b = appendText(append(b, `,"state":`...), s.State.String())
	if !s.Until.IsZero() {
		b = appendTime(append(b, `,"until":`...), s.Until)
	}
	if s.Omitted > 0 {
		b = strconv.AppendInt(append(b, `,"omitted":`...), int64(s.Omitted), 10)
	}
	return append(b, '}')
}

func (e *Encoder) holdings(b []byte, all []pinset.Holding) []byte {
	slices.SortFunc(all, func(x, y pinset.Holding) int { return cmp.Compare(e.peerText(x.Peer), e.peerText(y.Peer)) })
	b = append(b, '{')
	for i, h := range all {
		if i > 0 {
			b = append(b, ',')
		}
		b = e.holding(append(e.appendPeer(b, h.Peer), ':'), h)
	}
	return append(b, '}')
}

func (e *Encoder) holding(b []byte, h pinset.Holding) []byte {
	common := pinset.Holding{Peer: h.Peer, Name: h.Name, IPFS: h.IPFS, Assigned: h.Assigned, Required: h.Required,
		Local: pinset.Local{CID: h.CID, Mode: h.Mode, Status: h.Status, Since: h.Since, Size: h.Size}}
	if h != common { // leave all other fields to encoding/json
		text, _ := Marshal(Holding{Holding: h}) // cannot fail, because JSON supports all fields
		return append(b, text...)
	}

	b = appendText(append(b, `{"mode":`...), h.Mode.String())
	b = appendText(append(b, `,"status":`...), h.Status.String())
	b = appendTime(append(b, `,"timestamp":`...), h.Since)
	if h.Size > 0 {
		b = strconv.AppendUint(append(b, `,"size":`...), h.Size, 10)
	}

	b = appendText(append(b, `,"attempt_count":0,"error":"","peername":`...), h.Name)
	if h.IPFS != "" {
		b = e.appendPeer(append(b, `,"ipfs_peer_id":`...), h.IPFS)
	}
	if h.Assigned {
		b = append(b, `,"assigned":true`...)
	}
	if h.Required {
		b = append(b, `,"required":true`...)
	}
	return append(b, `,"priority_pin":false}`...)
}

func (e *Encoder) hasRareFields(p pinset.Pin) bool {
	p.CID = cid.Undef
	p.Name = ""
	p.Replication = pinset.Replication{}
	p.Include = nil
	p.ExpireAt = time.Time{}
	p.Created = time.Time{}
	p.Owner = ""
	p.Tags = nil
	p.Size = 0
	p.Salt = 0
	p.Rescued = false
	p.Had = false
	e.rest = p.WithoutUnlisted()
	return !reflect.ValueOf(&e.rest).Elem().IsZero()
}

func appendList[T any](b []byte, list []T, element func([]byte, T) []byte) []byte {
	b = append(b, '[')
	for i, v := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = element(b, v)
	}
	return append(b, ']')
}

func appendTime(b []byte, t time.Time) []byte {
	return append(t.UTC().AppendFormat(append(b, '"'), time.RFC3339Nano), '"')
}

func (e *Encoder) appendPeer(b []byte, id peer.ID) []byte {
	return append(append(append(b, '"'), e.peerText(id)...), '"')
}

func (e *Encoder) peerText(id peer.ID) string {
	s, ok := e.peers[id]
	if !ok {
		s = id.String()
		if e.peers == nil {
			e.peers = make(map[peer.ID]string)
		}
		if len(e.peers) < 65536 {
			e.peers[id] = s
		}
	}
	return s
}

func appendCID(b []byte, c cid.Cid) []byte {
	b = append(b, '"')
	if c.Version() == 1 {
		b = pinset.AppendCID(b, c)
	} else {
		b = append(b, c.String()...)
	}
	return append(b, '"')
}

// appendText appends a text to b as a JSON string, exactly as encoding/json would write
// it.
func appendText(b []byte, s string) []byte {
	for i := range len(s) {
		if ch := s[i]; ch < ' ' || ch > '~' || ch == '"' || ch == '\\' || ch == '<' || ch == '>' || ch == '&' {
			q, _ := json.Marshal(s) // cannot fail for a string
			return append(b, q...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}

// Marshal returns the JSON of a value of the API. Unlike json.Marshal, it writes nil
// slices and maps as [] and {}, and all times in UTC.
func Marshal(v any) ([]byte, error) {
	p := reflect.New(reflect.TypeOf(v))
	p.Elem().Set(reflect.ValueOf(v))
	normalise(p.Elem())
	return json.Marshal(p.Interface())
}

// normalise replaces nil maps and slices in a value with empty ones, and converts times
// to UTC. It copies slices before it changes their elements, because the cluster could
// still be using them.
func normalise(v reflect.Value) {
	if !v.CanSet() {
		return
	}
	if t, ok := v.Addr().Interface().(*time.Time); ok {
		*t = t.UTC()
		return
	}
	if _, ok := v.Addr().Interface().(json.Marshaler); ok {
		return
	}

	switch v.Kind() {
	case reflect.Map:
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 { // bytes are no list in JSON, and nil can mean that they are left out
			return
		}
		elements := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(elements, v)
		v.Set(elements)
		for i := range v.Len() {
			normalise(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			normalise(v.Field(i))
		}
	}
}
