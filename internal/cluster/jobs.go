package cluster

import (
	"context"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Job is the adding of one file or folder to one item, as package guard sees it.
type Job struct {
	PrivateAdd
	IsPrivate bool
	IsFirst   bool // see guard.Rules
	Filter    item.Filter
}

// Rules returns those that follow from the job alone.
func (j Job) Rules() guard.Rules {
	return guard.Rules{Item: j.Item.Key, IsFirst: j.IsFirst, IsPrivate: j.IsPrivate, Withdrawn: j.Filter.Content, Paths: j.Filter.Paths}
}

// PlanJobs returns a function that gives the job of an add before its files are sent. That fails if the add would be refused for its name.
func (c *Cluster) PlanJobs(ctx context.Context, isPrivate bool) (func(opts pinset.AddOptions, owner string) (Job, error), error) {
	all, err := c.withdrawalsFor(ctx, isPrivate)
	return func(opts pinset.AddOptions, owner string) (Job, error) {
		drafts := c.newDrafts(opts, pinset.Pin{Name: opts.Name, Owner: owner})
		draft, err := drafts.of(ctx, opts.Name)
		if err == nil && !isPrivate {
			err = c.checkMayBePlain(ctx, opts, draft)
		}
		if err != nil {
			return Job{}, err
		}
		return drafts.jobOf(draft, all), nil
	}, err
}

func (c *Cluster) withdrawalsFor(ctx context.Context, isPrivate bool) (pinset.Withdrawals, error) {
	if isPrivate {
		return c.items.Withdrawals(ctx, item.Owner)
	}
	return c.items.Withdrawals(ctx, item.Caller)
}

func (d *drafts) jobOf(draft *item.Draft, all pinset.Withdrawals) Job {
	isFed := false
	for _, v := range draft.Item.Versions {
		isFed = isFed || d.folder.HasFed(v)
	}
	return Job{
		PrivateAdd: PrivateAdd{Name: draft.Intent.Name, Item: draft.Item.Item, Readers: d.opts.Readers},
		IsPrivate:  isPrivate(d.opts), IsFirst: !isFed, Filter: draft.Filter(all),
	}
}
