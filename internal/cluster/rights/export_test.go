package rights

import (
	"context"

	"github.com/libp2p/go-libp2p/core/peer"
)

// This file gives the tests in package rights_test access to unexported names.

func (dr *Drainer) AskedToDrain(ctx context.Context, by peer.ID) error {
	_, err := dr.answerChange(ctx, by, recordChange{Command: "drain"})
	return err
}

func (ro *Roles) CommitChange(ctx context.Context, c Change) error {
	_, err := ro.changer.change(ctx, c)
	return err
}
