package ipfsnode

import (
	"context"
	"errors"
	"fmt"

	"github.com/ipfs/boxo/ipns"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/routing"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

var _ ipfsclient.Namer = (*Node)(nil)

// NameRecord returns the best IPNS record in the DHT. A node that does not use the public
// network knows only the records that PutNameRecord has stored since its start.
func (n *Node) NameRecord(ctx context.Context, name ipns.Name) ([]byte, error) {
	record, err := n.records.GetValue(ctx, string(name.RoutingKey()))
	switch {
	case errors.Is(err, routing.ErrNotFound), errors.Is(err, ds.ErrNotFound):
		missing := pinset.NotFound("the IPFS node has found no record for /ipns/%s", name)
		if n.swarm.dht == nil {
			return nil, missing.WithHint("this computer does not use the public IPFS network, because network.bootstrap is empty")
		}
		return nil, missing
	case err != nil:
		return nil, fmt.Errorf("get record of /ipns/%s: %w", name, err)
	}
	return record, nil
}

// PutNameRecord stores an IPNS record in the DHT, or in memory if the node does not use the
// public network.
func (n *Node) PutNameRecord(ctx context.Context, name ipns.Name, record []byte) error {
	if _, err := ipfsclient.CheckNameRecord(name, record); err != nil {
		return err
	}
	if err := n.records.PutValue(ctx, string(name.RoutingKey()), record); err != nil {
		return fmt.Errorf("put record of /ipns/%s: %w", name, err)
	}
	return nil
}
