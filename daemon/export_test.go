package daemon

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// OpenState opens the state in the directory of a stopped peer.
func OpenState(ctx context.Context, dir datadir.Dir) (*crdtstate.State, error) {
	have, err := dir.CurrentClusters()
	if err != nil {
		return nil, err
	}

	key, err := dir.LoadKey()
	if err != nil {
		return nil, err
	}

	founding, _, err := have[0].Load()
	if err != nil {
		return nil, err
	}

	cfg, err := dir.LoadConfig(nil)
	if err != nil {
		return nil, err
	}

	return crdtstate.Open(ctx, crdtstate.Config{
		Dir: have[0].Path("state"), Store: cfg.State.Store, Founding: founding, Key: key,
	})
}

// StateDir returns the directory of the state.
func StateDir(dir datadir.Dir) (string, error) {
	have, err := dir.CurrentClusters()
	if err != nil {
		return "", err
	}
	return have[0].Path("state"), nil
}

// CoveredEarlier reports whether a member has reported that it holds a pin.
func (d *Daemon) CoveredEarlier(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	return d.members.Reports().CoveredEarlier(ctx, p, by)
}

// Covered reports whether a member has reported that it holds a pin, under the current
// membership.
func (d *Daemon) Covered(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	return d.members.Reports().Covered(ctx, p, by)
}

// Traffic returns the bytes that this peer received and sent.
func (d *Daemon) Traffic() (in, out uint64) { return d.network.Traffic() }

// Node returns the IPFS node of this daemon.
func (d *Daemon) Node() ipfsclient.Node { return d.node.Node }

// Authority returns the members, their roles and the policy.
func (d *Daemon) Authority() *identity.Authority { return d.state.Authority() }

// PassTime counts a time as one for which this peer has run, and has seen what it sees now.
func (d *Daemon) PassTime(ctx context.Context, passed time.Duration) error {
	return d.members.Monitor(ctx, passed)
}

// SecretsOnDisk reads the secrets in the directory of a peer.
func SecretsOnDisk(dir datadir.Dir) (*identity.Secrets, error) {
	have, err := dir.CurrentClusters()
	if err != nil {
		return nil, err
	}
	_, secrets, err := have[0].Load()
	return secrets, err
}

// CommitSecretHash makes s the cluster's secret, but does not keep it.
func (d *Daemon) CommitSecretHash(ctx context.Context, s identity.Secret) error {
	e, err := d.state.Authority().SecretChange(s)
	if err == nil {
		_, err = d.state.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value})
	}
	return err
}

// State returns the replicated state, in which a test can write what later versions would.
func (d *Daemon) State() *crdtstate.State { return d.state }

// Confirm asks a member which of some CIDs it keeps.
func (d *Daemon) Confirm(ctx context.Context, member peer.ID, cids []cid.Cid) ([]pinset.Local, error) {
	return d.fetcher.Confirm(ctx, member, cids)
}
