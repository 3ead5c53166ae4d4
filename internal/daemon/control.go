package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/ipfsnode"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
)

// ControlEnv is an environment variable with the path of a file. Package testnet writes a
// CutRequest there. The daemon carries it out and removes the file.
const ControlEnv = "PINFOLD_TESTNET_CONTROL"

// CutRequest lists the peers that `pinfold testnet cut` separates from this daemon.
type CutRequest struct {
	Members []peer.ID `json:"members"`
	IPFS    []peer.ID `json:"ipfs"`

	// Profiles, if set, leaves the connections as they are. Instead, the daemon writes its
	// profiles to the files with this path and the endings .heap and .goroutine.
	Profiles string `json:"profiles,omitempty"`
}

func (l *networkLayer) runControl(ctx context.Context) error {
	path := config.Getenv(ControlEnv)
	if path == "" || l.opts.Dir != l.opts.Dir.Home() {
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
		if req.Profiles == "" {
			l.cutOff(req)
		} else if err := writeProfiles(req.Profiles); err != nil {
			return err
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

func (l *networkLayer) cutOff(req CutRequest) {
	l.network.Heal()
	l.network.Cut(req.Members...)
	if ipfs, ok := l.node.Node.(*ipfsnode.Node); ok {
		ipfs.Heal()
		ipfs.Cut(req.IPFS...)
	}
}

func writeProfiles(path string) error {
	runtime.GC() // the heap profile is as old as the last collection
	for _, name := range []string{"heap", "goroutine"} {
		file, err := os.Create(path + "." + name)
		if err != nil {
			return err
		}
		if err := errors.Join(pprof.Lookup(name).WriteTo(file, 0), file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// The following methods are for tests that run peers in their own process; see package daemontest.

// Cluster returns the component that adds and removes pins.
func (d *Daemon) Cluster() *cluster.Cluster { return d.cluster }

// Tracker returns the component that pins and unpins on the IPFS node.
func (d *Daemon) Tracker() *tracker.Tracker { return d.tracker }

// State returns the replicated state.
func (d *Daemon) State() *crdtstate.State { return d.state }

// Network returns the connections to the other members.
func (d *Daemon) Network() *gossip.Network { return d.network }

// Members returns the component that knows who is online.
func (d *Daemon) Members() *members.Members { return d.members }

// Rights returns the components that change rights.
func (d *Daemon) Rights() *rights.Rights { return d.rights }

// Reporter returns the component that counts copies.
func (d *Daemon) Reporter() *status.Reporter { return d.reporter }

// Fetcher returns the component that copies blocks from other members.
func (d *Daemon) Fetcher() *fetch.Fetcher { return d.fetcher }

// Node returns the IPFS node.
func (d *Daemon) Node() ipfsclient.Node { return d.node.Node }
