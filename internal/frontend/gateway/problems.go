package gateway

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindGatewayPort = health.Declare(health.Kind{
		Code: "gateway-port", Severity: health.Warning, For: health.TenMinutes,
		Title: "the gateway has not started, so share links to this computer do not work",
		Cure:  pinset.Advise("pinfold tries again every minute. To use another port: %s", pinset.DoConfigSet.With("gateway.listen", "{address}")),
	})
	kindUnusedGatewayPort = kindGatewayPort.Milder(health.Info, "the same for a gateway that only this computer can reach")

	kindSharePort = health.Declare(health.Kind{
		Code: "share-port", Severity: health.Warning, For: health.TenMinutes,
		Title: "others cannot open your share links",
		Cure:  pinset.Advise("pinfold tries again every minute. To use another port, which changes the share links: %s", pinset.DoShareOpen),
	})

	kindNodeIsolated = health.Declare(health.Kind{
		Code: "node-not-public", Severity: health.Warning,
		Title:  "the cluster is not offered as an IPFS node",
		Detail: "node.listen is set, but the cluster is isolated",
		Cure:   pinset.Advise("%s", pinset.DoConfigUnset.With("node.listen")),
	})

	kindNodeNotPublic = health.Declare(health.Kind{
		Code: "node-not-public", Severity: health.Warning,
		Title:  "the cluster is not offered as an IPFS node",
		Detail: "node.listen is set, but only members may fetch the files",
		Cure:   pinset.Advise("to let everybody fetch them, an admin runs: %s", pinset.DoPolicySet.With("public=true").Elsewhere()),
	})

	kindNodePort = health.Declare(health.Kind{
		Code: "node-port", Severity: health.Warning, For: health.TenMinutes,
		Title:   "the cluster is not offered as an IPFS node",
		Cure:    pinset.Advise("choose another port: %s", pinset.DoConfigSet.With("node.listen", "/ip4/0.0.0.0/tcp/4022")),
		Meaning: "the port in node.listen cannot be opened",
	})

	kindNodeIncomplete = health.Declare(health.Kind{
		Code: "node-incomplete", Severity: health.Warning,
		Title:  "the cluster's IPFS node cannot serve the copies of {members}",
		Detail: "their IPFS nodes give nothing to strangers, so the cluster does not do it for them",
		Cure:   pinset.Advise("to allow it, these members set ipfs.public=true, and node.private_kubo=true if their Kubo is not in the public IPFS network"),
	})
)
