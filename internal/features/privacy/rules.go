package privacy

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Rules implements cluster.Privacy.
func (s *Service) Rules(ctx context.Context, job cluster.Job) (guard.Rules, error) {
	r := job.Rules()
	r.Answers = s.ChoicesOf(job.Item.Key.ID).Answers
	if !job.IsPrivate {
		return r, nil
	}

	plan, err := s.Plan(ctx, job.PrivateAdd)
	if err != nil || len(plan.Others) == 0 {
		return r, err
	}
	r.Readers = keyIDs(plan.Others)

	_, signed := s.NewestOwn(ctx, job.Item.Versions)
	r.HasNewReader = len(job.Item.Versions) > 0 && slices.ContainsFunc(r.Readers, func(key string) bool { return signed.Readers[key] == "" })

	r.Open = []pinset.ItemID{job.Item.Key.ID}
	for _, c := range s.AllChoices() {
		isReader := func(other private.Recipient) bool { return slices.Contains(c.ReaderIDs(), other.Peer) }
		if c.IsPrivate && !slices.ContainsFunc(plan.Others, func(other private.Recipient) bool { return !isReader(other) }) {
			r.Open = append(r.Open, c.Item)
		}
	}
	return r, nil
}

// Shared implements cluster.Privacy.
func (s *Service) Shared(ctx context.Context) (shared guard.Shared, err error) {
	if shared.Withdrawals, err = s.cfg.Items.OwnWithdrawals(ctx); err != nil {
		return shared, err
	}
	if len(shared.Withdrawals) > 0 {
		var all guard.Answers
		for _, c := range s.AllChoices() {
			all.Edits = append(all.Edits, c.Answers.Edits...)
		}
		shared.Withdrawals = all.WithEdits(shared.Withdrawals)
	}

	shared.Unknown, err = s.learnEarlier(ctx)
	return shared, err
}

// Known returns what this computer knows of private files.
func (s *Service) Known() guard.Known { return s.cfg.Paths.Known }
