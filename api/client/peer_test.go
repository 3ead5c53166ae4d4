package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

func TestMain(m *testing.M) {
	if err := withPeer(func() { m.Run() }); err != nil {
		log.Fatal(err)
	}
}

// withPeer runs a peer for the examples while it calls run.
func withPeer(run func()) error {
	dir, err := os.MkdirTemp("", "pf")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	d, err := daemon.New(ctx, daemon.Options{Dir: datadir.Dir(dir), Flags: map[string]string{
		"name": "alice", "give": "100MB", "ipfs.node": "embedded", "tracker.reserve": "1MB",
		"network.listen": "/ip4/127.0.0.1/tcp/0", "ipfs.listen": "/ip4/127.0.0.1/tcp/0",
		"network.bootstrap": "", "network.mdns": "false", "network.port_map": "false", "api.listen": "", "proxy.listen": "",
	}})
	if err != nil {
		return err
	}

	done := make(chan error)
	go func() { done <- d.Run(ctx) }()
	socket := datadir.Dir(dir).Socket()
	if err = errors.Join(os.Setenv("PINFOLD_API", socket), os.Unsetenv("PINFOLD_TOKEN"), awaitMember(ctx, socket)); err == nil {
		run()
	}

	stop()
	return errors.Join(err, <-done)
}

func awaitMember(ctx context.Context, socket string) error {
	c := client.New(socket, "")
	defer c.Close()
	for poll, end := time.Tick(10*time.Millisecond), time.Now().Add(time.Minute); ; <-poll {
		a, err := client.Get(ctx, c, members.GetAgreement)
		if err == nil && a.Members > 0 {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("the peer has not become a member: %v", err)
		}
	}
}

// Another module cannot import internal packages, so each of their types needs an alias.
func TestOtherModulesCanNameAllTypes(t *testing.T) {
	seen := map[reflect.Type]bool{reflect.TypeFor[api.Finding](): true, reflect.TypeFor[api.Severity](): true}
	var check func(reflect.Type, string)
	check = func(ty reflect.Type, path string) {
		isForeign := ty.PkgPath() != "" && !strings.Contains(ty.PkgPath(), "/pinfold/") && ty.PkgPath() != "iter"
		if seen[ty] || isForeign {
			return
		}
		seen[ty] = true
		if strings.Contains(ty.PkgPath(), "/internal/") {
			t.Errorf("%s has the internal type %s; add an alias to package api", path, ty)
		}

		switch ty.Kind() {
		case reflect.Map:
			check(ty.Key(), path)
			check(ty.Elem(), path)
		case reflect.Pointer, reflect.Slice, reflect.Array:
			check(ty.Elem(), path)
		case reflect.Struct:
			for f := range ty.Fields() {
				if f.IsExported() {
					check(f.Type, path+"."+f.Name)
				}
			}
		case reflect.Func:
			for in := range ty.Ins() {
				check(in, path)
			}
			for out := range ty.Outs() {
				check(out, path)
			}
		}
	}

	for m := range reflect.TypeFor[*client.Client]().Methods() {
		check(m.Type, m.Name)
	}
}

func TestQueryPinsAcceptsNoFilter(t *testing.T) {
	c := client.New(os.Getenv("PINFOLD_API"), "")
	defer c.Close()
	for _, err := range c.QueryPins(t.Context(), nil, nil) {
		if err != nil {
			t.Fatal(err)
		}
	}
}
