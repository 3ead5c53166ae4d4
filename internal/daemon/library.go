package daemon

import (
	"os"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// A peer with Options.IsLibrary runs inside another program, whose user has not installed pinfold. So
// it takes nothing of the computer that its settings do not name: no usual port, no Kubo, and
// no further cluster.

// applyLibraryDefaults gives a library's peer free ports and no HTTP listeners, where its settings
// do not say otherwise. It saves nothing.
func (o Options) applyLibraryDefaults(cfg *config.Config) error {
	if !o.IsLibrary {
		return nil
	}

	const freePorts = "/ip4/0.0.0.0/tcp/0,/ip4/0.0.0.0/udp/0/quic-v1"
	values := map[string]string{"api.listen": "", "proxy.listen": "", "gateway.listen": "", "ipfs.listen": freePorts}
	if len(cfg.Peers) == 0 { // otherwise the other hosts expect this one at the port in that setting
		values["network.listen"] = freePorts + ",/ip6/::/tcp/0,/ip6/::/udp/0/quic-v1"
	}
	return o.Dir.ApplyUnset(cfg, values)
}

// libraryFile is in the home directory if a library has run there last. The command line reads it, because it
// creates further peers in its own process.
const libraryFile = "library"

// NoteRunner records in the home directory whether a library or `pinfold up` runs it from now on. The
// caller must hold the lock of that directory.
func (o Options) NoteRunner() error {
	home := o.Dir.Home()
	switch {
	case o.IsLibrary == home.Has(libraryFile):
		return nil
	case o.IsLibrary:
		return disk.WriteFile(home.Path(libraryFile), nil)
	}
	return os.Remove(home.Path(libraryFile))
}

// checkFurther returns an error if nothing would run a further peer.
func (o Options) checkFurther() error {
	if o.Dir.Home().Has(libraryFile) {
		return pinset.Errorf(pinset.KindConflict, "the peer in %s cannot give up cluster %q, and its program runs only that peer", o.Dir, o.Dir.ClusterName()).
			WithHint("for another cluster, start a peer in another directory")
	}
	return nil
}
