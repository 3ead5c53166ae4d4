package items

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// UndoWithdrawal ends a withdrawal. Its content can then be added and restored again.
func (s *Service) UndoWithdrawal(ctx context.Context, q UndoQuery) (none api.None, _ error) {
	if err := s.members.CheckWriter(); err != nil {
		return none, err
	}
	all, err := s.cfg.Items.Withdrawals(ctx, item.Caller)
	if err != nil {
		return none, err
	}
	i := slices.IndexFunc(all, func(w pinset.Withdrawal) bool { return w.ID == q.ID })
	if i < 0 {
		return none, pinset.NotFound("there is no withdrawal %q", q.ID).WithHint("%s", pinset.DoWithdraw)
	}

	w := all[i]
	defer s.cluster.LockItems(pinset.Pin{Item: w.Item.ID})()
	it, err := pinset.FindItem(ctx, s.cfg.State, w.Item)
	if err != nil {
		return none, err
	}
	if err := s.checkMayEnd(ctx, it, w); err != nil {
		return none, err
	}

	// Earlier releases have also stored the paths in the versions. Without the record, these would still count.
	err = s.cluster.ChangePins(ctx, it.Versions, func(_ int, v pinset.Pin, exists bool) (pinset.Pin, bool) {
		return v.WithoutWithdrawn(w.Covers), exists && slices.ContainsFunc(v.Withdrawn(), w.Covers)
	})
	if err != nil {
		return none, err
	}
	return none, s.cfg.Items.End(ctx, w)
}

// checkMayEnd lets only the follower end a withdrawal from a followed item, and otherwise its maker or an admin.
func (s *Service) checkMayEnd(ctx context.Context, it pinset.Item, w pinset.Withdrawal) error {
	if err := api.CallerOf(ctx).CheckName(w.Name); err != nil {
		return err
	}
	if source, err := s.checkFollower(ctx, it); err != nil || source.Follower != "" {
		return err
	}
	if s.cfg.Items.Self().Is(w.By) || s.members.CheckAdmin(s.cfg.Self) == nil {
		return nil
	}
	return pinset.Forbidden("only %s or an admin can end this withdrawal", s.members.LastNameOf(w.By)).WithHint("ask one of them")
}
