package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"os"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/ipfsnode"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// nodeFile contains the nodeSettings of the last start. The configuration cannot tell them, because
// the user may have edited the file, or changed a variable.
const nodeFile = "node"

// nodeSettings are the settings that say which IPFS node a peer uses.
type nodeSettings struct {
	Node string `json:"node"`
	API  string `json:"api,omitempty"`
	Auth string `json:"auth,omitempty"`
	Path string `json:"path,omitempty"`

	AuthFile string `json:"auth_file,omitempty"` // in place of Auth, because a secret from a file is never copied
}

func (b *base) recordNode() {
	c := b.cfg.IPFS
	now := nodeSettings{Node: c.Node, API: c.API, Path: c.Path, AuthFile: b.opts.Dir.SecretFile("ipfs.auth")}
	if now.AuthFile == "" {
		now.Auth = c.Auth
	}

	raw, _ := json.Marshal(now) // cannot fail for strings
	if old, _ := os.ReadFile(b.opts.Dir.Path(nodeFile)); bytes.Equal(old, raw) {
		return
	}
	if err := disk.WriteFile(b.opts.Dir.Path(nodeFile), raw); err != nil { // a peer must also start on a full disk
		b.log.Warn("cannot save which IPFS node this computer uses", "err", err)
	}
}

// withLastNode returns cfg with the IPFS node of the last start, if there was one.
func (o Options) withLastNode(cfg config.Config) config.Config {
	var last nodeSettings
	if raw, err := os.ReadFile(o.Dir.Path(nodeFile)); err == nil && json.Unmarshal(raw, &last) == nil {
		cfg.IPFS.Node, cfg.IPFS.Path = last.Node, last.Path
		cfg.IPFS.API, cfg.IPFS.Auth = last.API, last.Auth
		if last.AuthFile != "" {
			cfg.IPFS.Auth, _ = config.ReadSecret(last.AuthFile) // without the login, that node counts as dead
		}
	}
	return cfg
}

// checkNodeChange returns an error if the settings of a stopped peer lead away from a working IPFS node
// that has its copies.
func (o Options) checkNodeChange(ctx context.Context, next config.Config) error {
	last := o.withLastNode(next)
	isSame := last.IPFS.Node == next.IPFS.Node && last.IPFS.API == next.IPFS.API
	if isSame || next.IPFS.Node == "auto" { // the start replaces "auto", and checks again
		return nil
	}
	return o.checkLeavingNode(ctx, last, o.nodeID(ctx, next), next.IPFS.Node == "kubo")
}

// checkLeavingNode is checkNodeChange for a new node with the given ID, which is "" if it is not known.
// A dead node can be replaced. The tracker then asks the user to confirm the new one with ipfs.id.
func (o Options) checkLeavingNode(ctx context.Context, last config.Config, next peer.ID, isKubo bool) error {
	clusters, _, err := o.Dir.ReadClusters()
	if err != nil || len(clusters) == 0 || !o.Dir.Has("ledger") {
		return err
	}

	ledger, err := crdtstate.OpenStore(o.Dir.Path("ledger"))
	if err != nil {
		return nil // the start says what to do about a damaged ledger
	}
	defer ledger.Close()

	holder, copies, err := tracker.HeldCopies(ctx, ledger, string(clusters[0].ID))
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "read the ledger")
	}

	isConfirmed := next != "" && (next == holder || next.String() == last.IPFS.ID)
	if copies == 0 || isConfirmed {
		return nil
	}
	if o.nodeID(ctx, last) != holder {
		o.Logger().Warn("the IPFS node that has this computer's copies does not answer, and is being replaced. If it is only stopped, start it, and undo the change",
			"node", last.IPFS.Node, "copies", copies)
		return nil
	}

	when := pinset.Advise("Copies of removed items stay until an admin types %q. Once it holds nothing, change the node", pinset.DoTrashEmpty)
	if last.NodeKind().BuiltIn && isKubo {
		when = pinset.Advise("Wait until the others are online and have all data: %s\nWhile pinfold and Kubo run, type %q", pinset.DoStatus, pinset.DoConfigSet.With("ipfs.node", "kubo"))
	}
	return pinset.Errorf(pinset.KindConflict, "this computer would lose sight of the copies on its present IPFS node (%s), which has %d", last.IPFS.Node, copies).
		WithHint("while it runs with that node, hand the copies over with %q. %s. Then type %q. If no other member can take them, give the new node a member of its own: %s",
			pinset.DoDrain, when, pinset.DoDrainStop, pinset.DoWithDir.With("OTHER", "join"))
}

// confirmNewNode adds ipfs.id to a change that leads away from the embedded node, if the others have
// confirmed all that they need of it. It may still have copies, but nothing deletes them.
func (l *coreLayer) confirmNewNode(ctx context.Context, change *api.ConfigChange, next config.Config) {
	own, _ := l.state.Authority().Member(l.self)
	if !l.node.BuiltIn || change.Set["ipfs.node"] != "kubo" || own.State != identity.Draining {
		return
	}

	preview, err := l.tracker.PreviewLeave(ctx)
	if id := l.opts.nodeID(ctx, next); err == nil && preview.Needed.Copies == 0 && id != "" {
		change.Set["ipfs.id"] = id.String()
	}
}

// nodeID returns the ID of the IPFS node in a configuration, or "" if the node is dead or new.
func (o Options) nodeID(ctx context.Context, cfg config.Config) peer.ID {
	switch kind := cfg.NodeKind(); {
	case kind.BuiltIn:
		return ipfsnode.StoppedID(o.Dir.IPFS(), o.Dir.Blocks(cfg))
	case kind.Remote:
		invite, _, err := o.Dir.ReadLink()
		if err != nil {
			return ""
		}
		l, err := o.dialLink(cfg, invite, o.publicNodes(cfg))
		if err != nil {
			return ""
		}
		defer l.close()
		return idOf(ctx, l.client)
	}

	kubo, err := ipfsclient.New(ipfsclient.Config{API: kuboAddress(ctx, cfg), Auth: cfg.IPFS.Auth})
	if err != nil {
		return ""
	}
	defer kubo.Close()
	return idOf(ctx, kubo)
}

// idOf returns "" if the node does not answer.
func idOf(ctx context.Context, node *ipfsclient.Client) peer.ID {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	id, _ := node.Identity(ctx)
	return id.Peer
}
