package config

import (
	"fmt"
	"net"
	"os/exec"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func TestOnlyBusyDefaultPortsAreReplaced(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port

	for name, tc := range map[string]struct {
		chosen string
		peers  []string
		want   []string
	}{
		"nothing is chosen":         {want: []string{"network.listen", "api.listen"}},
		"the user has chosen one":   {chosen: "api.listen", want: []string{"network.listen"}},
		"the other hosts expect it": {peers: []string{"peer0"}, want: []string{"api.listen"}},
	} {
		cfg := Config{Peers: tc.peers}
		cfg.API.Listen = l.Addr().String()
		cfg.Network.Listen = []string{fmt.Sprint("/ip4/127.0.0.1/tcp/", port)}

		var locks PortLocks
		moved, err := cfg.ChoosePorts(map[string]string{tc.chosen: ""}, map[int]bool{}, &locks)
		locks.Release()
		var got []string
		for _, m := range moved {
			if m.From == port && m.To != port && PortsIn(m.Text(&cfg))[m.To] {
				got = append(got, m.Key)
			}
		}
		if err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%s: moved %q, %v; want %q", name, got, err, tc.want)
		}
	}
}

func TestPeersThatStartTogetherGetDifferentPorts(t *testing.T) {
	for _, hosts := range [][]string{nil, {"localhost:17000", "localhost:17001", "127.0.0.1:17002"}} {
		owners := map[int]string{}
		for range 3 {
			cfg := Config{Peers: hosts}
			cfg.API.Listen = "127.0.0.1:17094"
			cfg.Proxy.Listen = "127.0.0.1:17095"
			cfg.Network.Listen = []string{"/ip4/127.0.0.1/tcp/17096"}
			var locks PortLocks
			defer locks.Release()
			if _, err := cfg.ChoosePorts(nil, map[int]bool{}, &locks); err != nil {
				t.Fatal(err)
			}

			for _, addr := range []string{cfg.API.Listen, cfg.Proxy.Listen, cfg.Network.Listen[0]} {
				owners[firstPort(addr)] = addr
			}
		}
		if len(owners) != 9 {
			t.Errorf("with the hosts %v, three peers have only these ports: %v", hosts, owners)
		}
	}
}

func TestProbeLeavesThePortFreeWhileProcessesStart(t *testing.T) {
	program := tiertest.Program(t, "true")
	if runtime.GOOS != "linux" {
		t.Skip("only on Linux does a probe keep processes from starting")
	}
	addr := unusedFrom("127.0.0.1:9700")

	var isDone atomic.Bool
	go func() {
		defer isDone.Store(true)
		for range 300 {
			_ = exec.Command(program).Run()
		}
	}()

	busy := 0
	for !isDone.Load() {
		if PortInUse(addr) {
			busy++
		}
	}
	if busy > 0 {
		t.Errorf("%d probes have found the socket of an earlier one", busy)
	}
}
