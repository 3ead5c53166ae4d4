package datadir

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

// KnownPeers returns the addresses of members, from the last run and from the invite.
func (c Cluster) KnownPeers() []peer.AddrInfo {
	return append(c.readPeers("addresses"), c.readPeers("peers")...)
}

func (c Cluster) readPeers(name string) (infos []peer.AddrInfo) {
	raw, err := os.ReadFile(c.Path(name))
	if err != nil || json.Unmarshal(raw, &infos) != nil {
		return nil
	}
	return infos
}

// SavePeers saves the addresses of members, unless they are the same as last time.
func (c Cluster) SavePeers(infos []peer.AddrInfo, saved []byte) []byte {
	for _, i := range infos {
		slices.SortFunc(i.Addrs, func(a, b ma.Multiaddr) int { return bytes.Compare(a.Bytes(), b.Bytes()) })
	}
	slices.SortFunc(infos, func(a, b peer.AddrInfo) int { return strings.Compare(string(a.ID), string(b.ID)) })
	raw, err := json.Marshal(infos)
	if err != nil || len(infos) == 0 || bytes.Equal(raw, saved) || disk.WriteFile(c.Path("addresses"), raw) != nil {
		return saved
	}
	return raw
}

type savedPorts struct {
	Configured, Bound []ma.Multiaddr
}

// LastPorts returns the addresses that the last run listened on. If the configured
// addresses have changed since then, or a port is in use, it returns the configured ones.
func (c Cluster) LastPorts(configured []ma.Multiaddr) []ma.Multiaddr {
	var last savedPorts
	raw, err := os.ReadFile(c.Path("ports"))
	if err != nil || json.Unmarshal(raw, &last) != nil ||
		!slices.EqualFunc(last.Configured, configured, ma.Multiaddr.Equal) || slices.ContainsFunc(last.Bound, func(a ma.Multiaddr) bool { return config.PortInUse(a.String()) }) {
		return configured
	}
	return last.Bound
}

// SavePorts saves the addresses for LastPorts.
func (c Cluster) SavePorts(configured, bound []ma.Multiaddr) error {
	raw, err := json.Marshal(savedPorts{configured, bound})
	if err != nil {
		return err
	}
	return disk.WriteFile(c.Path("ports"), raw)
}
