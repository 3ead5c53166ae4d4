package daemon

import (
	"context"
	"log/slog"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// Kubo and a linked cluster give files to others than the members. So one member with such a node opens
// the whole cluster, and that is an admin's decision. It reaches a peer in an invite.

// These files in the directory of a cluster say what the invites have allowed.
const (
	noKuboFile     = "no-kubo"
	allowsKuboFile = "allows-kubo"
)

// kuboFiles returns the files that record an invite's word about Kubo.
func kuboFiles(invite identity.Invite) map[string][]byte {
	switch {
	case invite.AllowsKubo:
		return map[string][]byte{allowsKuboFile: nil}
	case invite.NoKubo:
		return map[string][]byte{noKuboFile: nil}
	}
	return nil
}

func refuseOpenNode(cfg config.Config, next pinset.Todo) error {
	node := "Kubo"
	if cfg.NodeKind().Remote {
		node = "a linked cluster"
	}
	return pinset.Forbidden("only members can read this cluster, and %s would give its files to others", node).
		WithHint("%s\nOr ask an admin for the invite from %q, and join with that\nTo keep what your Kubo has pinned, you need neither: %s",
			next, pinset.DoInvite.With("--kubo").Elsewhere(), pinset.DoFollowAdd.With("node"))
}

// checkOpenNode returns an error if the IPFS node in cfg would open a cluster without an admin's yes.
func checkOpenNode(c datadir.Cluster, a *identity.Authority, self peer.ID, cfg config.Config) error {
	if !cfg.NodeKind().IgnoresPolicy || c.Has(allowsKuboFile) || usesSecret(cfg) {
		return nil
	}

	opens := c.Has(noKuboFile)
	if own, isKnown := a.LastRecord(self); isKnown && !c.Has("joining") {
		opens = a.Readers().MembersOnly() && !own.OpenNode && !a.IsAdmin(self) && !a.HasLeft(self)
	}
	if !opens {
		return nil
	}
	return refuseOpenNode(cfg, pinset.Advise("keep pinfold's own node: %s", c.Do(pinset.DoConfigSet, "ipfs.node", "embedded")))
}

// checkNextNode is checkOpenNode for a change of the settings. The start checks again, because the file and the variables can change, too.
func (o Options) checkNextNode(ctx context.Context, next config.Config) error {
	if o.changesCluster || !next.NodeKind().IgnoresPolicy {
		return nil
	}
	if o.runningNode() != nil {
		return checkOpenNode(o.daemon.clusterDir, o.daemon.state.Authority(), o.daemon.self, next)
	}

	clusters, _, err := o.Dir.ReadClusters()
	if err != nil || len(clusters) == 0 || !clusters[0].Has("state") {
		return err
	}
	key, err := clusters[0].LoadKey()
	if err != nil {
		return nil // the start says what is wrong
	}
	state, err := clusters[0].OpenState(ctx, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil
	}
	defer func() { _ = state.Close() }()
	return checkOpenNode(clusters[0], state.Authority(), key.ID(), next)
}

// readersAfterJoin says who can read the cluster of an invite.
func readersAfterJoin(invite identity.Invite, isolated, servesStrangers bool) string {
	switch {
	case isolated, invite.MembersOnly && !servesStrangers:
		return "only its members"
	case servesStrangers, invite.StrangersRead:
		return "its members, and strangers who know a CID"
	}
	return ""
}
