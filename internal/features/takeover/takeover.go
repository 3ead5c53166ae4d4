// Package takeover hands the pins that an ipfs-cluster peer has made on Kubo over to pinfold.
// Until then, they count as pins of the node's owner, which pinfold uses but never removes.
//
// The package decides from ipfs-cluster's list of pins whether the old peer was meant to hold a
// CID. The tracker checks the pin on the node, and makes the copy its own.
package takeover

import (
	"context"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Run is the endpoint of this package.
var Run = api.Stream[Request, pinset.TakeOver]{Method: "POST", Path: "/state/take-over", Scope: pinset.ScopeAdmin,
	Doc: "Take over the pins that a stopped ipfs-cluster peer has made on this computer's Kubo. Return one line for each pin."}

// Request contains the parameters of Run.
type Request struct {
	Peer   peer.ID            `query:"peer"`                             // ID of the ipfs-cluster peer that has used this Kubo; required
	OldAPI string             `query:"old-api" default:"127.0.0.1:9094"` // host and port of its REST API; the request is refused if the peer answers there
	DryRun bool               `query:"dry-run"`                          // change nothing, and do not check whether the data is complete and fits
	Pins   []pinset.PinObject `body:"json"`
}

// Tracker changes the pins on the IPFS node. See tracker.Tracker.
type Tracker interface {
	TakeOver(ctx context.Context, c cid.Cid, o pinset.TakeOverOptions) (pinset.TakeOver, error)
	UnnamedPins() uint64
}

// Taker takes over the pins of an ipfs-cluster peer.
type Taker struct {
	Tracker Tracker
	OnKubo  func(context.Context) bool // reports whether this peer's IPFS node is a Kubo
}

// Routes returns the endpoints of this package with their handlers.
func (t Taker) Routes() []api.Route {
	return []api.Route{api.HandleStream(Run, t.run)}
}

func (t Taker) run(ctx context.Context, q Request) iter.Seq2[pinset.TakeOver, error] {
	if err := t.check(ctx, q); err != nil {
		return api.Failed[pinset.TakeOver](err)
	}
	return func(yield func(pinset.TakeOver, error) bool) {
		for _, p := range q.Pins {
			c, _ := cid.Decode(p.CID) // check has decoded it
			o := pinset.TakeOverOptions{Mode: p.Mode, Objection: objection(p, q.Peer), DryRun: q.DryRun}
			out, err := t.Tracker.TakeOver(ctx, c, o)
			out.CID, out.Name = p.CID, p.Name
			if !yield(out, err) || err != nil {
				return
			}
		}
	}
}

func (t Taker) check(ctx context.Context, q Request) error {
	for _, p := range q.Pins {
		if _, err := cid.Decode(p.CID); err != nil {
			return pinset.Wrap(pinset.KindInvalid, err, "cid %q", p.CID)
		}
	}

	if q.Peer == "" {
		return pinset.Invalid("the parameter peer is required")
	}
	if !t.OnKubo(ctx) {
		return pinset.Errorf(pinset.KindConflict, "this computer does not use a Kubo, so it has no pins of ipfs-cluster").
			WithHint("run this command on a member that uses the Kubo of an old peer")
	}
	if answers(ctx, q.OldAPI, q.Peer) {
		return pinset.Errorf(pinset.KindConflict, "ipfs-cluster is still running at %s, and could remove the pins again", q.OldAPI).
			WithHint("stop ipfs-cluster-service, and make sure that it does not start again")
	}
	return nil
}

// objection returns why the old peer cannot have made an ordinary pin of a CID, or "".
func objection(p pinset.PinObject, old peer.ID) string {
	everywhere := p.Min == pinset.Everywhere && p.Max == pinset.Everywhere
	switch {
	case p.Type != "pin":
		return "it belongs to a sharded pin"
	case !everywhere && !slices.Contains(p.Allocations, old):
		return "ipfs-cluster did not allocate it to this computer"
	}
	return ""
}

// answers reports whether an ipfs-cluster peer answers at an address. It compares the ID, because
// pinfold can listen on the same port.
func answers(ctx context.Context, address string, id peer.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/id", nil)
	if err != nil {
		return false
	}

	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()

	var self struct{ ID peer.ID }
	return json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&self) == nil && self.ID == id
}

// OldDir returns the directory in which ipfs-cluster keeps its configuration by default.
func OldDir() string {
	if dir := os.Getenv("IPFS_CLUSTER_PATH"); dir != "" {
		return dir
	}
	home, _ := os.UserHomeDir() // without a home, no such directory is found
	return filepath.Join(home, ".ipfs-cluster")
}

// HasOldPeer reports whether ipfs-cluster was set up in OldDir.
func HasOldPeer() bool {
	_, err := os.Stat(filepath.Join(OldDir(), "identity.json"))
	return err == nil
}

// PeerIn returns the ID of the ipfs-cluster peer in a directory.
func PeerIn(dir string) (peer.ID, error) {
	text, err := os.ReadFile(filepath.Join(dir, "identity.json"))
	if err != nil {
		return "", err
	}
	var identity struct{ ID peer.ID } // the file also has the private key
	err = json.Unmarshal(text, &identity)
	return identity.ID, err
}

// OldPeer returns the ipfs-cluster peer in OldDir if this peer uses a Kubo, and otherwise "".
func (t Taker) OldPeer(ctx context.Context) peer.ID {
	id, err := PeerIn(OldDir())
	if err != nil || !t.OnKubo(ctx) {
		return ""
	}
	return id
}

// Health reminds the user of the pins of an ipfs-cluster on this computer.
func (t Taker) Health() []health.Finding {
	n := t.Tracker.UnnamedPins()
	if n == 0 || !HasOldPeer() {
		return nil
	}
	return []health.Finding{kindOldClusterPins.Found(health.Args{"number": n})}
}
