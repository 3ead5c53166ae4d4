package daemontest

import (
	"context"
	"fmt"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/link"
)

// NewCluster starts another cluster in the same network.
func (r *Rig) NewCluster(name string, peers int, set map[string]string) *Rig {
	r.T.Helper()
	c := r.Elsewhere()
	c.Name = name
	for range peers {
		c.Join(set)
	}
	return c
}

// JoinAbove adds a peer that uses the cluster below as its IPFS node.
func (r *Rig) JoinAbove(below *Rig, set map[string]string) *Peer {
	r.T.Helper()
	p := r.Prepare(set)
	p.Node = nil
	return r.Add(p, below.Link(fmt.Sprintf("%s-p%d", r.Name, len(r.Peers)+1), 0))
}

// Link returns the invite of a new link.
func (r *Rig) Link(name string, quota uint64) string {
	r.T.Helper()
	invite, err := r.Peers[0].Call(r.T.Context(), link.Invite, api.BodyOf(link.LinkRequest{Name: name, Scope: identity.LinkPin, Quota: quota}))
	if err != nil {
		r.T.Fatal(err)
	}
	return invite.Text
}

// UseCluster makes a stopped peer use another cluster as its IPFS node.
func (p *Peer) UseCluster(invite string) (link.UsedCluster, error) {
	o := p.Options()
	o.Flags = map[string]string{}
	return daemon.JoinLink(context.Background(), o, invite)
}
