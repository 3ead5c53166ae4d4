package pinningapi

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// add stores a request and its pin. If replaces is not "", the request with this ID ends, but keeps
// its pin for now. The result says whether the owner had pinned the CID before.
func (s *Service) add(ctx context.Context, g httpserver.Grant, r request, replaces string) (_ request, again bool, err error) {
	ctx = context.WithoutCancel(ctx) // a client that hangs up must not leave half a request
	a := s.lock(g.Owner)
	defer a.Unlock()
	var old request
	if replaces != "" {
		if old, err = s.changeable(ctx, g, replaces); err != nil {
			return r, false, err
		}
	}

	r.Owner = g.Owner
	r.id = newID(r.cid)
	r.Created = a.nextCreated().UnixMilli()
	ops, again, err := s.admit(ctx, a, g, r, old)
	if err != nil {
		return r, again, err
	}

	asked := pinner.Request{By: g.Caller(), Records: ops}
	if replaces != "" && !again {
		_, exists, err := s.pinOf(ctx, old.cid, old.Owner)
		if err != nil {
			return r, again, err
		}
		if exists { // the new pin gets the same holders, which then fetch only the new blocks
			asked.From = old.cid
		}
	}
	if err := s.pin(ctx, r, asked); err != nil {
		return r, again, err
	}
	if replaces != "" {
		err = s.markReplaced(ctx, old, r.id)
	}
	return r, again, err
}

// changeable returns a request, if the client may replace it.
func (s *Service) changeable(ctx context.Context, g httpserver.Grant, id string) (request, error) {
	r, err := s.find(ctx, g.Owner, id)
	if err != nil {
		return r, err
	}
	return r, g.Caller().CheckName(r.Name)
}

// admit returns the changes that store a new request, or an error if the quota is used up. again says
// whether the owner has a pin of the CID.
func (s *Service) admit(ctx context.Context, a *account, g httpserver.Grant, r, old request) (ops []pinset.Op, again bool, err error) {
	p, again, err := s.pinOf(ctx, r.cid, r.Owner)
	if err != nil {
		return nil, false, err
	}
	again = again && (!p.IsPersonal() || r.Owner != "") // the request gets a pin beside a person's item

	others, err := s.stored(ctx, r.Owner, hashCID(r.cid))
	if err != nil {
		return nil, again, err
	}

	store := []request{r}
	if again && !slices.ContainsFunc(others, request.needsPin) { // the pin must outlast the new request
		store = append(store, plainRequest(p))
	}

	for _, r := range store {
		op, err := requests.Set(r.recordID(), r)
		if err != nil {
			return nil, again, err
		}
		if len(op.Value) > pinset.MaxValue {
			return nil, again, pinset.Invalid("meta: with name and origins it has %d bytes, but the limit is %d", len(op.Value), pinset.MaxValue)
		}
		ops = append(ops, op)
	}

	if g.Quota == 0 {
		return ops, again, nil
	}
	if err := s.checkRecords(ctx, r.Owner, g.Quota); err != nil {
		return nil, again, err
	}

	unchecked, err := s.unchecked(ctx, r.Owner, hashCID(r.cid))
	stays := len(store) > 1 || slices.ContainsFunc(others, func(o request) bool { return o.needsPin() && o.ReplacedBy == "" })
	if err != nil || again && stays && p.Mode == pinset.Recursive && len(unchecked) == 0 { // the data counts already
		return ops, again, err
	}

	op, err := s.newQuotaCheck(ctx, a, r, old.id, g.Quota)
	return append(ops, op), again, err
}

// minRecordRoom is how many bytes the requests of an owner may have, however small the quota is.
const minRecordRoom = 1 << 20

// checkRecords returns an error if an owner's requests themselves are as large as the quota. Every
// member stores them, even if their data is tiny or never arrives.
func (s *Service) checkRecords(ctx context.Context, owner string, quota uint64) error {
	entries, err := s.cfg.State.Records(ctx, requests.Key(hash(owner)))
	var bytes uint64
	for key, value := range entries {
		bytes += uint64(len(key) + len(value))
	}
	if bytes >= max(quota, minRecordRoom) {
		return pinset.Errorf(pinset.KindRefused, "%w of %s, because the %d requests themselves have %s. Remove some requests, or ask for a larger quota",
			errOverQuota, pinset.FormatSize(quota), len(entries), pinset.FormatSize(bytes))
	}
	return err
}

// newQuotaCheck returns the change that has a request checked when its size is known. It returns an
// error if the request cannot fit; see used for replaces.
func (s *Service) newQuotaCheck(ctx context.Context, a *account, r request, replaces string, quota uint64) (op pinset.Op, err error) {
	used, err := s.used(ctx, a, r, replaces)
	if err != nil {
		return op, err
	}
	size, err := s.cfg.State.Size(ctx, r.cid)
	if err != nil {
		return op, err
	}
	if used+max(1, size, a.sizes[pinset.V1(r.cid)]) > quota {
		return op, errQuota(used, quota)
	}
	return quotaChecks.Set(r.recordID(), s.newTask(r, quota))
}

// pin completes asked with the CID and the options of r, and stores the pin. An existing pin keeps its name and
// options, but is written again, so that it survives a removal by a member that does not know the request yet.
//
// The request's records are in the same delta as the pin. A member that had only the pin would not
// know who needs it. One that had only the records could delete the request, and the pin would stay.
func (s *Service) pin(ctx context.Context, r request, asked pinner.Request) error {
	asked.CID = r.cid
	asked.Owner = r.Owner
	asked.Options = func(p *pinset.Pin, current pinset.Pin) error {
		if !current.CID.Defined() { // the specification lets a request inherit nothing that its client can see
			p.Name = strings.ToValidUTF8(r.Name[:min(len(r.Name), pinset.MaxName)], "")
			p.Metadata = nil
			p.Origins = nil
			p.Notes = nil
		}
		p.Mode = pinset.Recursive
		p.ExpireAt = time.Time{}
		p.Origins = httpserver.BestAddrs(slices.Concat(httpserver.PublicAddrs(r.Origins), p.Origins), pinset.MaxOrigins)
		return nil
	}

	_, err := s.cfg.Pinner.Pin(ctx, asked)
	return err
}

// markReplaced hides a request from its client, and leaves the rest to settle.
func (s *Service) markReplaced(ctx context.Context, old request, by string) error {
	old.ReplacedBy = by
	hide, err := requests.Set(old.recordID(), old)
	if err != nil {
		return err
	}
	later, err := replacements.Set(old.recordID(), s.newTask(old, 0))
	if err != nil {
		return err
	}
	_, err = s.cfg.State.Commit(ctx, hide, later)
	return err
}

// delete removes a request for its client, or all requests for a CID. The policy's limit on mass
// removal applies.
func (s *Service) delete(ctx context.Context, g httpserver.Grant, id string) error {
	ctx = context.WithoutCancel(ctx)
	defer s.lock(g.Owner).Unlock()
	all, err := s.requestsFor(ctx, g.Owner, id)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		r, err := s.find(ctx, g.Owner, id)
		if err != nil {
			return err
		}
		all = []request{r}
	}

	for _, r := range all {
		if err := g.Caller().CheckName(r.Name); err != nil {
			return err
		}
	}

	for _, r := range all {
		if err := s.remove(ctx, g.Caller(), r, false); err != nil {
			return err
		}
	}
	return nil
}

// remove removes a request, and its pin unless another request needs it. The owner must be locked.
func (s *Service) remove(ctx context.Context, by api.Caller, r request, force bool) error {
	if r.needsPin() {
		if err := s.release(ctx, by, r, force); err != nil {
			return err
		}
	}
	return s.forget(ctx, r)
}

// release removes the pin of a request, unless another request needs it.
func (s *Service) release(ctx context.Context, by api.Caller, r request, force bool) error {
	if _, needed, err := s.otherRequest(ctx, r); err != nil || needed {
		return err
	}
	_, _, err := s.cfg.Pinner.Remove(ctx, by, pinner.Shared, pinset.Removal{CID: r.cid, Owner: r.Owner, Force: force})
	if errors.Is(err, pinset.ErrPersonal) && (r.id != plainID(r.cid) || r.ReplacedBy != "") { // only the request goes
		return nil
	}
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return err
	}

	// Another member's request may have arrived since the first look, and then its pin has just been
	// removed. One that arrives later brings its pin back by itself.
	other, needed, err := s.otherRequest(ctx, r)
	if err != nil || !needed {
		return err
	}
	return s.pin(ctx, other, pinner.Request{By: other.caller()})
}

// otherRequest returns another request that needs the same pin as r.
func (s *Service) otherRequest(ctx context.Context, r request) (other request, found bool, err error) {
	all, err := s.stored(ctx, r.Owner, hashCID(r.cid))
	if i := slices.IndexFunc(all, func(o request) bool { return o.id != r.id && o.needsPin() }); i >= 0 {
		return all[i], true, err
	}
	return other, false, err
}

// forget removes all records of a request.
func (s *Service) forget(ctx context.Context, r request) error {
	id := r.recordID()
	_, err := s.cfg.State.Commit(ctx, requests.Remove(id), quotaChecks.Remove(id), replacements.Remove(id))
	return err
}
