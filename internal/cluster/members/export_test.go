package members

import (
	"context"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
)

// This file gives the tests in package members_test access to unexported names.

var PresenceKey = presenceKey

func (ms *Members) ChangeRecord(ctx context.Context, change func(*identity.Record) error) error {
	return ms.cfg.Record.change(ctx, change)
}

func (ms *Members) OfflineFor(id peer.ID) time.Duration { return ms.presence.of(id).offline }

func (ms *Members) Woke() {
	ms.presence.mu.Lock()
	defer ms.presence.mu.Unlock()
	ms.presence.awake = time.Now()
}

func (ms *Members) SetContainerIP(ip string) { ms.cfg.ContainerIP = ip }

const HomeAddr, RelayAddr = home, relay

var ParseAddrs = addrs

func (ms *Members) AskedToDrain(ctx context.Context, by peer.ID) error {
	_, err := ms.answerChange(ctx, by, recordChange{Command: "drain"})
	return err
}

func (ms *Members) CommitChange(ctx context.Context, c Change) error {
	_, err := ms.change(ctx, c)
	return err
}
