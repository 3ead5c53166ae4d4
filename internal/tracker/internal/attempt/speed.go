package attempt

import "time"

// speedWindow is about how far back the speed of a fetch looks.
const speedWindow = 10 * time.Second

// speed measures how fast data arrives now. The zero value is ready to use.
type speed struct {
	from, next, last arrival // next becomes from when it is old enough
}

// arrival says how many bytes had arrived at some time.
type arrival struct {
	at    time.Time
	bytes uint64
}

// note records how many bytes have arrived in total. The first number is only the starting point,
// because Kubo includes the blocks that it already had.
func (s *speed) note(now time.Time, bytes uint64) {
	a := arrival{now, bytes}
	switch {
	case s.last.at.IsZero():
		s.from = a
		s.next = a
		s.last = a
	case bytes <= s.last.bytes:
	case now.Sub(s.last.at) >= speedWindow/2:
		s.from = s.last
		s.next = a
		s.last = a
	case now.Sub(s.next.at) >= speedWindow/2:
		s.from = s.next
		s.next = a
		s.last = a
	default:
		s.last = a
	}
}

// perSecond returns the speed in bytes per second. It is 0 if nothing has arrived lately.
func (s *speed) perSecond(now time.Time) uint64 {
	took := s.last.at.Sub(s.from.at)
	if took < time.Second || now.Sub(s.last.at) > speedWindow {
		return 0
	}
	return uint64(float64(s.last.bytes-s.from.bytes) / took.Seconds())
}
