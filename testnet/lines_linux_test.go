//go:build secondtier

package testnet_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pinfold/pinfold/internal/work/wait"
)

// The line of a home. Rates are in bytes per second.
const (
	lineUp     = 20e6 / 8
	lineDown   = 100e6 / 8
	lineTrip   = 40 * time.Millisecond  // the round trip between two homes
	lineBuffer = 100 * time.Millisecond // how long packets can queue before a router drops them

	packetSize    = 1500
	packetPayload = 1448 // of TCP
)

// homeIP returns the address of a home, which looks public. The homes are numbered from 0.
func homeIP(home int) string { return fmt.Sprint("11.78.0.", home+1) }

// connectLines gives each network namespace a line, and returns their uplinks. Not every kernel can delay
// packets, so this process carries them between TUN devices.
func connectLines(b *testing.B, namespaces []string) (ups []*wire) {
	ctx, cancel := context.WithCancel(context.Background())
	var carrying sync.WaitGroup
	b.Cleanup(func() {
		cancel()
		carrying.Wait()
	})

	var downs []*wire
	for range namespaces {
		ups = append(ups, newWire(lineUp))
		downs = append(downs, newWire(lineDown))
	}
	route := func(packet []byte) {
		const lastOfDestination = 19 // in the header of IPv4
		if len(packet) <= lastOfDestination || packet[0]>>4 != 4 {
			return
		}
		if to := int(packet[lastOfDestination]) - 1; to >= 0 && to < len(downs) {
			downs[to].send(packet)
		}
	}

	for home, namespace := range namespaces {
		device := newDevice(b, namespace, home)
		context.AfterFunc(ctx, func() { _ = device.Close() })
		carrying.Go(func() { ups[home].carry(ctx, route) })
		carrying.Go(func() { downs[home].carry(ctx, func(packet []byte) { _, _ = device.Write(packet) }) })
		carrying.Go(func() {
			for {
				packet := make([]byte, packetSize)
				n, err := device.Read(packet)
				if err != nil {
					return
				}
				ups[home].send(packet[:n])
			}
		})
	}
	return ups
}

// newDevice creates a network namespace whose only way out is the returned TUN device.
func newDevice(b *testing.B, namespace string, home int) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	must(b, err)
	request, err := unix.NewIfreq("line%d") // the kernel chooses the number
	must(b, err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	must(b, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))

	const script = `ip netns add $1
		ip link set $2 netns $1
		ip -n $1 link set lo up
		ip -n $1 link set $2 txqueuelen 5000 up
		ip -n $1 addr add $3/24 dev $2 noprefixroute
		ip -n $1 route add ${3%.*}.0/24 dev $2 congctl cubic # the default of Linux, macOS and Windows`
	if out, err := exec.Command("sh", "-ec", script, "sh", namespace, request.Name(), homeIP(home)).CombinedOutput(); err != nil {
		b.Fatalf("set up %s: %v: %s", namespace, err, out)
	}
	return os.NewFile(uintptr(fd), request.Name())
}

// wire is one direction of a line.
type wire struct {
	rate    float64
	packets chan wirePacket
	carried atomic.Int64 // in bytes

	mu   sync.Mutex
	free time.Time // when all queued packets have left
}

type wirePacket struct {
	arrival time.Time
	data    []byte
}

func newWire(rate float64) *wire { return &wire{rate: rate, packets: make(chan wirePacket, 1<<14)} }

// send queues a packet, or drops it if the queue is full.
func (w *wire) send(data []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	queued := max(0, time.Until(w.free))
	if queued > lineBuffer || len(w.packets) == cap(w.packets) {
		return
	}

	w.free = time.Now().Add(queued + time.Duration(float64(len(data))/w.rate*float64(time.Second)))
	w.carried.Add(int64(len(data)))
	w.packets <- wirePacket{w.free.Add(lineTrip / 4), data} // a round trip passes four wires
}

// carry delivers each packet at its time, until ctx ends.
func (w *wire) carry(ctx context.Context, deliver func([]byte)) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-w.packets:
			if wait.Sleep(ctx, time.Until(p.arrival)) == nil {
				deliver(p.data)
			}
		}
	}
}
