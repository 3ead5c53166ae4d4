package pinningapi

import (
	"context"
	"errors"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Records of the work that waits for data. They have the same IDs as the records of their requests.
const (
	quotaChecks  = pinset.RecordKind[task]("pinquota")    // requests whose size is not known yet
	replacements = pinset.RecordKind[task]("pinreplaced") // replaced requests that keep their pins
)

// task is work that waits for data.
type task struct {
	Owner   string `cbor:"owner,omitempty"`
	Request string `cbor:"request"`           // ID of the request
	Member  string `cbor:"member"`            // peer ID of the member that does the work
	Since   int64  `cbor:"at"`                // in Unix seconds
	Quota   uint64 `cbor:"quota,omitempty"`   // in bytes
	Fetched uint64 `cbor:"fetched,omitempty"` // bytes of the quota that the incomplete data takes
}

func (s *Service) newTask(r request, quota uint64) task {
	return task{Owner: r.Owner, Request: r.id, Member: s.cfg.Self.String(), Since: time.Now().Unix(), Quota: quota}
}

const (
	takeOver = 10 * time.Minute       // age from which all writers work on a task, because its member may be gone
	minPause = 100 * time.Millisecond // pause between two looks at the tasks; it doubles while the records stay the same
	maxPause = 5 * time.Second
)

// Run checks quotas and removes replaced requests, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	backoff := wait.Backoff{First: minPause, Max: maxPause}
	note := logs.Retrying(s.cfg.Log, "finish requests of the Pinning Service API")
	for {
		pause := backoff.Next()
		began := time.Now()
		waiting, err := s.settle(ctx)
		note(ctx, err)

		limit := time.Duration(0)
		if waiting || err != nil {
			limit = max(pause, 10*time.Since(began))
		}

		changed, err := s.awaitRecords(ctx, limit)
		if err != nil {
			return err
		}

		if changed {
			backoff.Reset()
		}
	}
}

// awaitRecords waits until records have changed, but at most for the limit, unless that is 0.
func (s *Service) awaitRecords(ctx context.Context, limit time.Duration) (changed bool, err error) {
	limited := ctx
	if limit > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	for limited.Err() == nil {
		c, err := s.cfg.Feed.Next(limited)
		if err != nil && limited.Err() == nil {
			return false, err
		}
		if c.Records || c.Rescan || c.Authority {
			return true, ctx.Err()
		}
	}
	return false, ctx.Err()
}

// settle looks at each task once, and reports whether there were any.
func (s *Service) settle(ctx context.Context) (waiting bool, err error) {
	if s.cfg.Members.CheckWriter() != nil {
		return false, nil
	}
	for _, kind := range []pinset.RecordKind[task]{quotaChecks, replacements} {
		entries, failed := s.cfg.State.Records(ctx, kind.Prefix())
		err = errors.Join(err, failed)
		for id, t := range kind.Decode(entries) {
			waiting = true
			if t.Member == s.cfg.Self.String() || time.Since(time.Unix(t.Since, 0)).Abs() >= takeOver {
				err = errors.Join(err, s.work(ctx, kind, id, t))
			}
		}
	}
	return waiting, err
}

func (s *Service) work(ctx context.Context, kind pinset.RecordKind[task], id string, t task) error {
	r, found, err := s.record(ctx, t.Owner, t.Request)
	switch {
	case err != nil:
		return err
	case !found, kind == replacements && r.ReplacedBy == "", kind == quotaChecks && !r.needsPin(): // members have changed the request at the same time
		_, err = s.cfg.State.Commit(ctx, kind.Remove(id))
		return err
	case kind == replacements:
		return s.finishReplacement(ctx, r)
	}
	_, err = s.progressOf(ctx, r, t.Member == s.cfg.Self.String()) // checks the quota
	return err
}

// finishReplacement removes a replaced request once its successor is pinned on more than guests, or gone.
// A successor goes only if its client deletes it, or if its own successor is pinned.
func (s *Service) finishReplacement(ctx context.Context, old request) error {
	next, found, err := s.record(ctx, old.Owner, old.ReplacedBy)
	if err != nil {
		return err
	}
	if found {
		if at, err := s.progressOf(ctx, next, true); err != nil || at.status != pinned || !at.mayReplace {
			return err
		}
	}
	defer s.lock(old.Owner).Unlock()
	return s.remove(context.WithoutCancel(ctx), old.caller(), old, true)
}

// unchecked returns the quota checks of an owner by the IDs of their records; see stored for prefix.
func (s *Service) unchecked(ctx context.Context, owner, prefix string) (map[string]task, error) {
	entries, err := s.cfg.State.Records(ctx, quotaChecks.Key(hash(owner)+prefix))
	return quotaChecks.Decode(entries), err
}

// checkQuota refuses a request whose data exceeds the quota, and then returns why. It returns ""
// if the data fits so far. Once the data is complete, the request is never checked again.
func (s *Service) checkQuota(ctx context.Context, r request, status pinset.Summary) (refusal string, err error) {
	size := status.DataSize()
	if size == 0 && !status.Stored() {
		return "", nil
	}

	ctx = context.WithoutCancel(ctx)
	a := s.lock(r.Owner)
	defer a.Unlock()
	checks, err := s.unchecked(ctx, r.Owner, r.id)
	if err != nil {
		return "", err
	}

	r, found, err := s.record(ctx, r.Owner, r.id) // it may have changed before the lock
	check, isOpen := checks[r.recordID()]
	if err != nil || !found || !isOpen {
		return r.Failed, err
	}

	published, err := s.cfg.State.Size(ctx, r.cid)
	if err != nil {
		return "", err
	}

	size = max(size, published)
	used, err := s.used(ctx, a, r, "")
	switch {
	case err != nil:
		return "", err
	case used+size > check.Quota:
		return s.refuse(ctx, r, errQuota(used, check.Quota).Error())
	case status.Stored():
		a.sizes[pinset.V1(r.cid)] = size
		_, err = s.cfg.State.Commit(ctx, quotaChecks.Remove(r.recordID()))
	case size > check.Fetched+check.Fetched/fetchedStep:
		err = s.recordFetched(ctx, r, check, size)
	}
	return "", err
}

// fetchedStep keeps the records of a running fetch few: it must have grown by 1/fetchedStep.
const fetchedStep = 50

// recordFetched makes incomplete data count against the quota, on all members. It may never become
// complete, and then nobody publishes its size.
func (s *Service) recordFetched(ctx context.Context, r request, check task, size uint64) error {
	check.Fetched = size
	op, err := quotaChecks.Set(r.recordID(), check)
	if err == nil {
		_, err = s.cfg.State.Commit(ctx, op)
	}
	return err
}

// refuse removes the pin of a request, and stores the reason for the client.
func (s *Service) refuse(ctx context.Context, r request, reason string) (string, error) {
	if err := s.release(ctx, r.caller(), r, true); err != nil {
		return "", err
	}
	r.Failed = reason
	op, err := requests.Set(r.recordID(), r)
	if err == nil {
		_, err = s.cfg.State.Commit(ctx, op, quotaChecks.Remove(r.recordID()))
	}
	return reason, err
}

// used returns how many bytes of its owner's quota are not available for r. Of pins that wait for
// their own check, it counts what was fetched. It leaves out those that go when r is pinned. replaces
// is the ID of a request that r is about to replace, or "".
func (s *Service) used(ctx context.Context, a *account, r request, replaces string) (bytes uint64, err error) {
	pins, all, err := s.read(ctx, r.Owner, nil)
	if err != nil {
		return 0, err
	}

	unchecked, err := s.unchecked(ctx, r.Owner, "")
	if err != nil {
		return 0, err
	}

	leaving := predecessors(all, r.id, replaces)
	counts := map[cid.Cid]bool{}
	fetched := map[cid.Cid]uint64{}
	for _, o := range all {
		check, waits := unchecked[o.recordID()]
		if o.needsPin() {
			k := pinset.V1(o.cid)
			counts[k] = counts[k] || !waits && !leaving[o.id]
			fetched[k] = max(fetched[k], check.Fetched) // also if it goes, because that may never happen
		}
	}

	for _, p := range pins {
		if p.Type().Quota() != pinset.OwnersQuota {
			continue
		}

		k := pinset.V1(p.CID)
		count, requested := counts[k]
		if k == pinset.V1(r.cid) || !requested && leaving[plainID(k)] {
			continue
		}
		if requested && !count {
			bytes += fetched[k]
			continue
		}

		size, err := s.cfg.State.Size(ctx, k)
		if err != nil {
			return 0, err
		}
		if size > 0 {
			delete(a.sizes, k)
		}
		bytes += max(size, p.Size, a.sizes[k])
	}
	return bytes, nil
}

// predecessors returns the given IDs, and those of all requests that they replace, directly or not.
func predecessors(all []request, ids ...string) map[string]bool {
	replaced := map[string][]string{}
	for _, r := range all {
		if r.ReplacedBy != "" {
			replaced[r.ReplacedBy] = append(replaced[r.ReplacedBy], r.id)
		}
	}

	out := map[string]bool{}
	for i := 0; i < len(ids); i++ {
		if !out[ids[i]] {
			out[ids[i]] = true
			ids = append(ids, replaced[ids[i]]...)
		}
	}
	return out
}

var errOverQuota = errors.New("the data exceeds the quota")

func errQuota(used, quota uint64) error {
	return pinset.Errorf(pinset.KindRefused, "%w of %s, of which other items use %s. Remove some items, or ask for a larger quota",
		errOverQuota, pinset.FormatSize(quota), pinset.FormatSize(used))
}
