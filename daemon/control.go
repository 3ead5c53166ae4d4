package daemon

import (
	"context"
	"encoding/json"
	"os"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/ipfsnode"
)

// ControlEnv is an environment variable with the path of a file. Package testnet writes a
// CutRequest there. The daemon carries it out and removes the file.
const ControlEnv = "PINFOLD_TESTNET_CONTROL"

// CutRequest lists the peers that `pinfold testnet cut` separates from this daemon.
type CutRequest struct {
	Members []peer.ID `json:"members"`
	IPFS    []peer.ID `json:"ipfs"`
}

func (d *Daemon) runControl(ctx context.Context) error {
	path := os.Getenv(ControlEnv)
	if path == "" || d.opts.Dir != d.opts.Dir.Home() {
		return nil
	}
	for wait.Sleep(ctx, 50*time.Millisecond) == nil {
		raw, err := os.ReadFile(path)
		if err != nil {
			continue // the file exists only after `pinfold testnet cut` or `pinfold testnet heal`
		}
		var req CutRequest
		if err := json.Unmarshal(raw, &req); err != nil {
			return err
		}
		d.network.Heal()
		d.network.Cut(req.Members...)
		if ipfs, ok := d.node.Node.(*ipfsnode.Node); ok {
			ipfs.Heal()
			ipfs.Cut(req.IPFS...)
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
