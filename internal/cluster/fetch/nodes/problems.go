package nodes

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindSharedIPFSNode = health.Declare(health.Kind{
		Code: "shared-ipfs-node", Severity: health.Warning,
		Title: "{number} members use the same IPFS node",
		Cure:  pinset.Advise("run a separate IPFS node for each member, or evict members that no longer exist: %s", pinset.DoPeersEvict.With("NAME")),
	})

	kindIPFSNoAnswer = health.Declare(health.Kind{
		Code: "ipfs-no-answer", Severity: health.Unknown, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node"},
		Title:    "the IPFS node has not answered",
		Cure:     pinset.Advise("check that the IPFS node runs"),
	})
	kindIPFSSlow = kindIPFSNoAnswer.Milder(health.Note, "the IPFS node is slow to answer")
)
