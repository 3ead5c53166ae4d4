package tracker

import (
	"syscall"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// failingRig returns a tracker with a new pin, whose IPFS node fails in one operation.
func failingRig(t *testing.T, op ipfsclienttest.Op, err error) *rig {
	r := newRig(t).start()
	t.Cleanup(r.stop)
	settle(time.Second)
	r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Fail(err), op)})
	r.sets.pin(pinAt(testCID(1), "x"))
	return r
}

func TestAlarmEndsWhenTheDiskHasSpace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := failingRig(t, ipfsclienttest.OpPin, pinset.Errorf(pinset.KindUnavailable, "pin: %w", pinset.ErrDiskFull))
		alarm := healthtest.Await(t, "ipfs-disk-full", r.Health)

		r.node.Break(ipfsclienttest.Faults{})
		alarm.AwaitEnd(r.Health)
	})
}

func TestAlarmEndsWhenTheDiskIsWritable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := failingRig(t, ipfsclienttest.OpPin, pinset.Errorf(pinset.KindUnavailable, "pin: %w", pinset.ErrReadOnly))
		alarm := healthtest.Await(t, "ipfs-read-only", r.Health)

		r.node.Break(ipfsclienttest.Faults{})
		alarm.AwaitEnd(r.Health)
	})
}

func TestAlarmEndsWhenTheFreeSpaceIsKnown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := failingRig(t, ipfsclienttest.OpRepoStat, syscall.EIO)
		alarm := healthtest.Await(t, "disk-unknown", r.Health)

		r.node.Break(ipfsclienttest.Faults{})
		alarm.AwaitEnd(r.Health)
	})
}

func TestAlarmEndsWhenTheItemCanBeChecked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := failingRig(t, ipfsclienttest.OpPinOf, syscall.EIO)
		alarm := healthtest.Await(t, "item", r.Health)

		r.node.Break(ipfsclienttest.Faults{})
		alarm.AwaitEnd(r.Health)
	})
}

func TestAlarmEndsWhenThePinsetCanBeRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.sets.pin(pinAt(testCID(1), "x"))
		r.sets.fails = syscall.EIO
		r.start()
		defer r.stop()
		alarm := healthtest.Await(t, "pinset-unreadable", r.Health)

		r.sets.set(func() { r.sets.fails = nil })
		alarm.AwaitEnd(r.Health)
	})
}

// crowdedRig returns a tracker that needs the space of a copy that has moved to other members.
func crowdedRig(t *testing.T, distrust func(*sets)) *rig {
	r := newRig(t, self, other, third)
	r.cfg.Keep = 10 * time.Hour
	r.cfg.GracePeriod = func() time.Duration { return 10 * time.Second }
	r.cfg.Lent = func() uint64 { return 1500 }
	r.start()
	t.Cleanup(r.stop)
	r.sets.pin(pinAt(testCID(1), "moves", self))
	settle(time.Minute)

	r.sets.set(func() { distrust(r.sets) })
	r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
	r.sets.pin(pinAt(testCID(1), "moves", other, third), pinAt(testCID(2), "waits", self))
	return r
}

func TestAlarmEndsWhenTheGuestIsConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := crowdedRig(t, func(s *sets) { s.guests = []peer.ID{third} })
		alarm := healthtest.Await(t, "kept-for-guests", r.Health)

		r.sets.set(func() { r.sets.guests = nil })
		alarm.AwaitEnd(r.Health)
	})
}

func TestAlarmEndsWhenTheOwnerVouches(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := crowdedRig(t, func(s *sets) {
			s.newcomers = []pinset.Newcomer{{ID: third, Name: "third", By: other, At: time.Now()}}
		})
		alarm := healthtest.Await(t, "kept-for-newcomers", r.Health)

		r.sets.set(func() { r.sets.newcomers = nil })
		alarm.AwaitEnd(r.Health)
	})
}
