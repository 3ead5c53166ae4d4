package daemon

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
)

// kuboWatch completes the settings whose defaults depend on Kubo: ipfs.api and give. Kubo can start
// after pinfold, so the start cannot always do that.
type kuboWatch struct{ *networkLayer }

const kuboWatchInterval = 5 * time.Second

func (w kuboWatch) run(ctx context.Context) error {
	if w.node.address == "" {
		return nil
	}

	loop := wait.Loop{Report: logs.Retrying(w.log, "choose how much disk space to lend")}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if w.hasMoved(ctx) && w.replacing.TryLock() {
			w.log.Info("restarting, because Kubo listens at another address now")
			w.stopWith(ErrRestart)
		} else if err := w.chooseGive(ctx); err != nil {
			return kuboCheckInterval, err
		}
		return kuboWatchInterval, nil
	})
}

// hasMoved reports whether a restart would find this peer's Kubo, which cannot be reached now.
func (w kuboWatch) hasMoved(ctx context.Context) bool {
	if w.cfg.IPFS.API != "" || w.opts.Program == nil {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if _, err := w.node.Identity(ctx); !errors.Is(err, ipfsclient.ErrNotRunning) && !errors.Is(err, ipfsclient.ErrNotIPFS) {
		return false
	}
	found, err := ipfsclient.Detect(ctx, w.cfg.IPFS.Auth)
	if err != nil || found.API == w.node.address {
		return false
	}

	own, _ := w.state.Authority().Member(w.self)
	return own.IPFSPeer == "" || own.IPFSPeer == w.opts.nodeID(ctx, w.cfg)
}

func (w kuboWatch) chooseGive(ctx context.Context) error {
	if !w.lacksGive() {
		return nil
	}

	cfg := w.settings.config()
	cfg.IPFS.API = w.node.address // a search could find another Kubo
	give, err := w.opts.defaultGive(ctx, cfg)
	if err != nil || !give.IsSet || !w.lacksGive() { // the user may have chosen meanwhile
		return err
	}
	if err := w.settings.choose(map[string]string{"give": strconv.FormatUint(give.Bytes, 10)}); err != nil {
		return err
	}
	return w.record.Sync(ctx, w.network.Peers())
}

func (l *nodeLayer) lacksGive() bool {
	return l.node.address != "" && !l.settings.config().Give.IsSet
}

// keepLent makes the peer lend what it has lent before, until give is chosen. Its copies would
// otherwise move to other members.
func (l *stateLayer) keepLent() {
	if own, ok := l.state.Authority().Member(l.self); ok && l.lacksGive() {
		l.settings.setNodeSpace(own.Lent)
	}
}

func (w kuboWatch) health() []health.Finding {
	if !w.lacksGive() {
		return nil
	}
	return []health.Finding{kindGiveUnknown.Found(nil)}
}
