package daemon

import (
	"context"
	"crypto/sha256"
	"encoding/hex"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/network/publicaddr"
)

// RunRelay relays connections to the peers that know its secret. It passes the value for
// their setting network.relays to started.
func RunRelay(ctx context.Context, o Options, started func(addr string)) error {
	lock, err := o.lock()
	if err != nil {
		return err
	}
	defer lock.Unlock()

	cfg, err := o.Dir.LoadConfig(o.Flags)
	if err != nil {
		return err
	}

	var ports config.Config // check only network.listen, because a relay opens no other ports
	ports.Network.Listen = cfg.Network.Listen
	var locks config.PortLocks
	defer locks.Release()
	if err := ports.CheckPorts(o.Dir.Program(), &locks); err != nil {
		return err
	}

	key, err := o.Dir.LoadKey()
	if err != nil {
		return err
	}

	signature, err := key.Private().Sign([]byte("pinfold/relay-secret/1")) // Ed25519 always gives the same signature, so the secret lasts as long as the key
	if err != nil {
		return err
	}

	sum := sha256.Sum256(signature)
	secret := hex.EncodeToString(sum[:16])
	return gossip.RunRelay(ctx, key, secret, config.AddrsIn(cfg.Network.Listen), o.Logger(), func(addrs []ma.Multiaddr) {
		best := addrs[0]
		for _, a := range addrs {
			if !manet.IsIPLoopback(a) && (manet.IsIPLoopback(best) || publicaddr.Is(a) && !publicaddr.Is(best)) {
				best = a
			}
		}
		started(secret + "@" + best.String())
	})
}
