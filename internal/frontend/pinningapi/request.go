package pinningapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/pinset"
)

// requests are the records of all requests. The ID of a record is the hash of the owner, followed
// by the ID of the request, which begins with the hash of the CID. So one scan finds the requests of
// an owner, or those of an owner for one CID.
const requests = pinset.RecordKind[request]("pinrequest")

// Lengths of the parts of an ID, in characters. They are multiples of 5, so that the base32 of a
// part is a prefix of the record's key.
const (
	hashLength   = 20
	randomLength = 15
)

// request is a client's request to pin a CID.
type request struct {
	Owner      string            `cbor:"owner,omitempty"`
	CID        string            `cbor:"cid"` // as the client wrote it
	Name       string            `cbor:"name,omitempty"`
	Origins    []string          `cbor:"origins,omitempty"`
	Meta       map[string]string `cbor:"meta,omitempty"`
	Created    int64             `cbor:"at"`                 // in Unix milliseconds
	ReplacedBy string            `cbor:"replaced,omitempty"` // ID of the request that replaces this one; clients no longer see this one
	Failed     string            `cbor:"failed,omitempty"`   // why the request was refused after it had been accepted
	pinset.UnknownFields

	id  string
	cid cid.Cid
	tie time.Duration // added to Created in a list, if other requests have the same time
}

func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])[:hashLength]
}

func hashCID(k cid.Cid) string { return hash(pinset.CIDText(k)) }

func newID(k cid.Cid) string { return hashCID(k) + strings.ToLower(rand.Text()[:randomLength]) }

// plainID returns the ID of the request that stands for a pin that was made in another way.
func plainID(k cid.Cid) string { return hashCID(k) + strings.Repeat("0", randomLength) }

// plainRequest returns the request that stands for a pin without one. Thus a client can see and
// remove everything that counts towards its quota, such as a pin that was restored from the trash.
func plainRequest(p pinset.Pin) request {
	return request{Owner: pinset.UserOf(p.Owner), CID: p.CID.String(), Name: p.Name, Created: max(0, p.Created.UnixMilli()), id: plainID(p.CID), cid: p.CID}
}

func (r request) recordID() string   { return hash(r.Owner) + r.id }
func (r request) created() time.Time { return time.UnixMilli(r.Created).Add(r.tie).UTC() }
func (r request) needsPin() bool     { return r.Failed == "" }

// caller stands for the client in work that goes on after its request.
func (r request) caller() api.Caller { return api.Caller{Owner: r.Owner} }

// stored returns the records of an owner whose request ID has a prefix: "", the hash of a CID, or a
// whole ID.
func (s *Service) stored(ctx context.Context, owner, prefix string) ([]request, error) {
	entries, err := s.cfg.State.Records(ctx, requests.Key(hash(owner)+prefix))
	var out []request
	for id, r := range requests.Decode(entries) {
		k, invalid := cid.Decode(r.CID)
		if invalid == nil && r.Owner == owner && len(id) == 2*hashLength+randomLength {
			r.id = id[hashLength:]
			r.cid = k
			out = append(out, r)
		}
	}
	return out, err
}

// record returns the record of a request, even if the request was replaced.
func (s *Service) record(ctx context.Context, owner, id string) (r request, found bool, err error) {
	if len(id) != hashLength+randomLength {
		return r, false, nil
	}
	all, err := s.stored(ctx, owner, id)
	if err != nil || len(all) == 0 {
		return r, false, err
	}
	return all[0], true, nil
}

// isUsable reports whether a pin can keep the data of a request.
func isUsable(p pinset.Pin) bool {
	return !p.Expired(time.Now())
}

// pinOf returns an owner's pin of a CID, if it is usable.
func (s *Service) pinOf(ctx context.Context, k cid.Cid, owner string) (p pinset.Pin, exists bool, err error) {
	p, err = s.cfg.Pinner.Find(ctx, pinner.Shared, k, owner)
	if pinset.KindOf(err) == pinset.KindNotFound {
		return p, false, nil
	}
	return p, err == nil && isUsable(p), err
}

// find returns a request that its client can see, or an error with KindNotFound. As in ipfs-cluster,
// the ID can be a CID. It then stands for the newest request for that CID.
func (s *Service) find(ctx context.Context, owner, id string) (request, error) {
	forCID, err := s.requestsFor(ctx, owner, id)
	if err != nil {
		return request{}, err
	}
	if len(forCID) > 0 {
		return forCID[0], nil
	}

	r, found, err := s.record(ctx, owner, id)
	if err != nil || found && r.ReplacedBy == "" {
		return r, err
	}
	if !found && isPlain(id) {
		all, err := s.list(ctx, owner, nil)
		if i := slices.IndexFunc(all, func(r request) bool { return r.id == id }); i >= 0 {
			return all[i], err
		} else if err != nil {
			return r, err
		}
	}
	return r, pinset.NotFound("no request has the requestid %q", id)
}

// isPlain reports whether an ID is that of a plainRequest, which no client of this service has made.
func isPlain(id string) bool { return strings.HasSuffix(id, strings.Repeat("0", randomLength)) }

// requestsFor returns an owner's requests for a CID, the newest first. It returns none if the text is no CID.
func (s *Service) requestsFor(ctx context.Context, owner, text string) ([]request, error) {
	k, err := pinset.ParseRoot(text)
	if err != nil {
		return nil, nil
	}
	return s.list(ctx, owner, []cid.Cid{pinset.V1(k)})
}

// list returns the requests that an owner's client can see, the newest first. No two have the same
// time. If cids is not empty, it returns only the requests for these.
func (s *Service) list(ctx context.Context, owner string, cids []cid.Cid) ([]request, error) {
	pins, all, err := s.read(ctx, owner, cids)
	if err != nil {
		return nil, err
	}

	requested := map[cid.Cid]bool{}
	for _, r := range all {
		if r.needsPin() {
			requested[pinset.V1(r.cid)] = true
		}
	}

	for _, p := range pins {
		if !requested[pinset.V1(p.CID)] {
			r := plainRequest(p)
			r.Meta = p.Metadata // ipfs-cluster has stored a request's meta there
			all = append(all, r)
		}
	}

	all = slices.DeleteFunc(all, func(r request) bool { return r.ReplacedBy != "" })
	slices.SortFunc(all, func(a, b request) int { return cmp.Or(cmp.Compare(a.Created, b.Created), strings.Compare(a.id, b.id)) })
	for i := 1; i < len(all); i++ {
		if all[i].Created == all[i-1].Created {
			all[i].tie = all[i-1].tie + time.Nanosecond
		}
	}

	slices.Reverse(all)
	return all, nil
}

// read returns an owner's pins and records: all, or those of the given CIDs. It reads the pins first,
// so that it never sees a pin without its record.
func (s *Service) read(ctx context.Context, owner string, cids []cid.Cid) (pins []pinset.Pin, all []request, err error) {
	for _, k := range cids {
		p, exists, err := s.pinOf(ctx, k, owner)
		if err != nil {
			return nil, nil, err
		}
		if exists {
			pins = append(pins, p)
		}
		found, err := s.stored(ctx, owner, hashCID(k))
		if err != nil {
			return nil, nil, err
		}
		all = append(all, found...)
	}

	if len(cids) > 0 {
		return pins, all, nil
	}
	for p, err := range s.cfg.Pins.QueryPins(ctx, pinset.PinQuery{Owner: owner, Owned: true}) {
		if err != nil {
			return nil, nil, err
		}
		if isUsable(p) {
			pins = append(pins, p)
		}
	}

	all, err = s.stored(ctx, owner, "")
	return pins, all, err
}
