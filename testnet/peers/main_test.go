package peers_test

import (
	"context"
	"testing"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/daemon/daemontest"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/identity"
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

// secretsOnDisk reads the secrets in the directory of a peer.
func secretsOnDisk(dir datadir.Dir) (*identity.Secrets, error) {
	have, err := dir.CurrentClusters()
	if err != nil {
		return nil, err
	}
	_, secrets, err := have[0].Load()
	return secrets, err
}

// commitSecretHash makes s the cluster's secret, but does not keep it.
func commitSecretHash(ctx context.Context, state *crdtstate.State, s identity.Secret) error {
	e, err := state.Authority().SecretChange(s)
	if err == nil {
		_, err = state.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value})
	}
	return err
}
