package uplink

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

func TestPaceStep(t *testing.T) {
	const ms = time.Millisecond
	steady := pace{rate: 1e6, unpaced: 1.2e6}
	measuring := pace{rate: 1e6, isMeasuring: true, best: 9e5}
	for _, row := range []struct {
		name   string
		before pace
		sample paceSample
		rate   float64

		isMeasuring bool
	}{
		{name: "without data, nothing changes", before: steady, sample: paceSample{delay: time.Second}, rate: 1e6},
		{name: "an empty queue speeds up", before: steady, sample: paceSample{hasData: true, isLimited: true, delivered: 1e6}, rate: 1.04e6},
		{name: "a rate that is not used does not grow", before: steady, sample: paceSample{hasData: true, delivered: 1e5}, rate: 1e6},
		{name: "the target holds the rate", before: steady, sample: paceSample{hasData: true, isLimited: true, delivered: 1e6, delay: targetDelay}, rate: 1e6},
		{name: "a queue slows down", before: steady, sample: paceSample{hasData: true, delivered: 1e6, delay: targetDelay + 100*ms}, rate: 9e5},
		{name: "never below half of the line", before: steady, sample: paceSample{hasData: true, delivered: 1e3, delay: time.Minute}, rate: 6e5},
		{name: "never to a halt", before: pace{rate: 1e4}, sample: paceSample{hasData: true, delay: time.Minute}, rate: leastRate},
		{name: "it measures again after ten minutes", before: steady, sample: paceSample{hasData: true, took: measureInterval}, rate: 1.2e6, isMeasuring: true},
		{name: "a measurement speeds up", before: measuring, sample: paceSample{hasData: true, isLimited: true, delay: 50 * ms}, rate: 1.4e6, isMeasuring: true},
		{name: "it only just fills the line", before: measuring, sample: paceSample{hasData: true, isLimited: true, delay: fullDelay}, rate: 1.08e6, isMeasuring: true},
		{name: "it ends when the line was full", before: measuring, sample: paceSample{hasData: true, took: fullTime, delay: fullDelay}, rate: 9e5},
		{name: "it ends without a queue, too", before: measuring, sample: paceSample{hasData: true, took: maxMeasure, delivered: 2e6}, rate: 2e6},
	} {
		got := row.before.next(row.sample)
		if math.Abs(got.rate-row.rate) > 1 || got.isMeasuring != row.isMeasuring {
			t.Errorf("%s: got %+v, want the rate %.0f and isMeasuring %t", row.name, got, row.rate, row.isMeasuring)
		}
	}
}

// The line here has a buffer without an end, so only the controller keeps its queue short.
func TestPaceOnALine(t *testing.T) {
	for _, row := range []struct {
		line   float64       // in bytes per second
		noise  time.Duration // the most delay that is not from this peer's data
		least  float64       // the share of the line that must be used
		queued time.Duration // the longest mean queue
	}{
		{line: 125e3, least: 0.9, queued: 50 * time.Millisecond},
		{line: 2.5e6, least: 0.9, queued: 50 * time.Millisecond},
		{line: 1e8, least: 0.9, queued: 50 * time.Millisecond},
		{line: 2.5e6, noise: time.Second, least: 0.5, queued: 50 * time.Millisecond},
	} {
		dice := rand.New(rand.NewPCG(1, 2))
		p := firstPace()
		var queue, sent, waited float64 // in bytes
		const steps = int(time.Hour / paceStep)
		for i := range steps {
			queue += p.rate * paceStep.Seconds()
			left := min(queue, row.line*paceStep.Seconds())
			queue -= left
			sent += left
			waited += queue

			delay := time.Duration(queue / row.line * float64(time.Second))
			if i > 100 {
				delay += time.Duration(dice.Float64() * float64(row.noise))
			}
			p = p.next(paceSample{took: paceStep, delivered: left / paceStep.Seconds(), delay: delay, hasData: true, isLimited: true})
		}

		used := sent / row.line / time.Hour.Seconds()
		queued := time.Duration(waited / float64(steps) / row.line * float64(time.Second))
		if used < row.least || queued > row.queued {
			t.Errorf("%+v: used %.2f of the line, with a mean queue of %s", row, used, queued)
		}
	}
}
