package daemon_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

// This example runs a peer inside another program. At its first start, the peer creates a
// cluster.
func Example() {
	dir, err := os.MkdirTemp("", "pf")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	d, err := daemon.New(ctx, daemon.Options{Dir: datadir.Dir(dir), Flags: map[string]string{
		"name": "alice", "give": "100MB", "ipfs.node": "embedded",

		// These settings keep the example on this computer, and off the usual ports.
		"network.listen": "/ip4/127.0.0.1/tcp/0", "ipfs.listen": "/ip4/127.0.0.1/tcp/0",
		"network.bootstrap": "", "network.mdns": "false", "network.port_map": "false",
		"gateway.listen": "", "api.listen": "", "proxy.listen": "",
	}})
	if err != nil {
		log.Fatal(err)
	}

	done := make(chan error)
	go func() { done <- d.Run(ctx) }()

	// Package api/client can now use the peer, at the address datadir.Dir(dir).Socket().
	info := d.StartInfo(ctx)
	fmt.Printf("%s is a member of %q\n", info.Name, info.ClusterName)

	stop()
	if err := <-done; err != nil {
		log.Fatal(err)
	}
	// Output: alice is a member of "alice's cluster"
}
