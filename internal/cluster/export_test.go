package cluster

import (
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// This file gives the tests in package cluster_test access to unexported names.

const (
	RemovalsAlways = removalsAlways
)

func (c *Cluster) RecordedPeer(id peer.ID) pinset.Peer { return c.recordedPeer(id) }
