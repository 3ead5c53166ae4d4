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

		moved, err := cfg.ReplaceBusyDefaults(map[string]string{tc.chosen: ""}, map[int]bool{})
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

func TestReservedPortsAreInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close()

	var c Config
	c.API.Listen = addr
	release := c.ReservePorts()
	defer release()
	if !PortInUse(addr) {
		t.Error("another peer could choose", addr)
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
