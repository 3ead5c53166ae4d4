package daemon

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/logs"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/ipfsclient"
)

// kuboWatch completes the settings whose defaults depend on Kubo: ipfs.api and give. Kubo can start
// after pinfold, so the start cannot always do that.
type kuboWatch struct{ d *Daemon }

const kuboWatchInterval = 5 * time.Second

func (w kuboWatch) run(ctx context.Context) error {
	d := w.d
	if d.node.address == "" {
		return nil
	}

	loop := wait.Loop{Report: logs.Retrying(d.log, "choose how much disk space to lend")}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if w.hasMoved(ctx) && d.replacing.TryLock() {
			d.log.Info("restarting, because Kubo listens at another address now")
			d.stopWith(ErrRestart)
		} else if err := w.chooseGive(ctx); err != nil {
			return kuboCheckInterval, err
		}
		return kuboWatchInterval, nil
	})
}

// hasMoved reports whether a restart would find this peer's Kubo, which cannot be reached now.
func (w kuboWatch) hasMoved(ctx context.Context) bool {
	d := w.d
	if d.cfg.IPFS.API != "" || d.opts.Program == nil {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if _, err := d.node.Identity(ctx); !errors.Is(err, ipfsclient.ErrNotRunning) && !errors.Is(err, ipfsclient.ErrNotIPFS) {
		return false
	}
	found, err := ipfsclient.Detect(ctx, d.cfg.IPFS.Auth)
	if err != nil || found.API == d.node.address {
		return false
	}

	own, _ := d.state.Authority().Member(d.key.ID())
	return own.IPFSPeer == "" || own.IPFSPeer == d.opts.nodeID(ctx, d.cfg)
}

func (w kuboWatch) chooseGive(ctx context.Context) error {
	if !w.lacksGive() {
		return nil
	}

	cfg := w.d.settings.config()
	cfg.IPFS.API = w.d.node.address // a search could find another Kubo
	give, err := w.d.opts.defaultGive(ctx, cfg)
	if err != nil || !give.IsSet || !w.lacksGive() { // the user may have chosen meanwhile
		return err
	}
	if err := w.d.settings.choose(map[string]string{"give": strconv.FormatUint(give.Bytes, 10)}); err != nil {
		return err
	}
	return w.d.record.Sync(ctx, w.d.network.Peers())
}

func (w kuboWatch) lacksGive() bool {
	return w.d.node.address != "" && !w.d.settings.config().Give.IsSet
}

// keepLent makes the peer lend what it has lent before, until give is chosen. Its copies would
// otherwise move to other members.
func (w kuboWatch) keepLent() {
	if own, ok := w.d.state.Authority().Member(w.d.key.ID()); ok && w.lacksGive() {
		w.d.settings.setNodeSpace(own.Lent)
	}
}

func (w kuboWatch) health() []health.Finding {
	if !w.lacksGive() {
		return nil
	}
	return []health.Finding{kindGiveUnknown.Found(nil)}
}
