package uplink

import "time"

// pinfold yields to the household, as LEDBAT does (RFC 6817). When the round trips to all members that it sends
// to have grown, the queue is at its own uplink, and it slows down. Jitter or another upload looks the same, and
// would stop a backup. So the pace has a floor: half of the rate without pacing, which is measured now and then.

const (
	targetDelay = 20 * time.Millisecond  // the queue that pinfold allows itself
	fullDelay   = 100 * time.Millisecond // a queue that shows that the line is full

	firstRate = 128 << 10 // in bytes per second
	leastRate = 8 << 10

	// A measurement ends when the line has been full for fullTime, or after maxMeasure. Like
	// measureInterval, these count only while there is data to send.
	fullTime        = 2 * time.Second
	maxMeasure      = 10 * time.Second
	measureInterval = 10 * time.Minute
)

// pace is the state of the controller. Rates are in bytes per second.
type pace struct {
	rate    float64 // at which this peer may send
	unpaced float64 // the result of the last measurement, or 0

	isMeasuring bool
	elapsed     time.Duration // since the measurement began or ended
	full        time.Duration // for how long this measurement has filled the line
	best        float64       // the highest rate in this measurement
}

func firstPace() pace { return pace{rate: firstRate, isMeasuring: true} }

// paceSample is what has happened since the last step of the controller.
type paceSample struct {
	took      time.Duration
	delivered float64       // the rate at which data has reached the members, over about a second
	delay     time.Duration // the least time that a recent ping has spent in queues
	hasData   bool          // whether data was waiting to be sent
	isLimited bool          // whether it has waited for the pace
}

// next returns the state after a step.
func (p pace) next(s paceSample) pace {
	if !s.hasData {
		return p
	}
	p.elapsed += s.took
	switch {
	case p.isMeasuring:
		return p.measure(s)
	case p.elapsed >= measureInterval:
		return pace{rate: max(p.rate, p.unpaced), unpaced: p.unpaced, isMeasuring: true}
	}

	if s.delay > targetDelay { // this drains the excess within about a second
		p.rate = min(p.rate, s.delivered*(1-min((s.delay-targetDelay).Seconds(), 0.5)))
	} else if s.isLimited {
		room := float64(targetDelay-s.delay) / float64(targetDelay)
		p.rate = max(p.rate, 0.95*s.delivered) * (1 + 0.04*room)
	}
	p.rate = max(p.rate, p.unpaced/2, leastRate)
	return p
}

// measure sends a little more than the line takes. Without any limit, the buffers would fill with many seconds
// of data, and heartbeats would wait behind it.
func (p pace) measure(s paceSample) pace {
	p.best = max(p.best, s.delivered)
	if s.delay >= fullDelay {
		p.full += s.took
		p.rate = max(1.2*p.best, p.unpaced, leastRate)
	} else if s.isLimited {
		p.rate *= 1.4
	}

	if p.full < fullTime && p.elapsed < maxMeasure {
		return p
	}
	return pace{rate: max(p.best, leastRate), unpaced: p.best}
}
