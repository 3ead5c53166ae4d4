package peers_test

import (
	"context"
	"testing"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

func TestMain(m *testing.M) { daemontest.Main(m) }

// openState opens the state in the directory of a stopped peer.
func openState(ctx context.Context, dir datadir.Dir) (*crdtstate.State, error) {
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

// stateDir returns the directory of the state.
func stateDir(dir datadir.Dir) (string, error) {
	have, err := dir.CurrentClusters()
	if err != nil {
		return "", err
	}
	return have[0].Path("state"), nil
}

// keysOnDisk reads the rendezvous keys in the directory of a peer.
func keysOnDisk(dir datadir.Dir) (*identity.RendezvousKeys, error) {
	have, err := dir.CurrentClusters()
	if err != nil {
		return nil, err
	}
	_, rendezvousKeys, err := have[0].Load()
	return rendezvousKeys, err
}

// commitRendezvousHash makes s the cluster's rendezvous key, but does not keep it.
func commitRendezvousHash(ctx context.Context, state *crdtstate.State, s identity.RendezvousKey) error {
	e, err := state.Authority().RendezvousChange(s)
	if err == nil {
		_, err = state.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value})
	}
	return err
}
