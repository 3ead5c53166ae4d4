package wait

import "time"

// Clock tells the time on this machine. Tests give a peer a wrong one. A nil Clock is time.Now.
type Clock func() time.Time

// Now returns the time on the wall clock. Use it for dates, and for the age of a problem. Differences
// include the time for which the computer has slept, and are negative if its clock was set back.
func (c Clock) Now() time.Time { return c.Monotonic().Round(0) }

// Monotonic is like Now, but the difference of two results is running time. Use it for pauses and timeouts,
// and for absence.
func (c Clock) Monotonic() time.Time {
	if c == nil {
		return time.Now()
	}
	return c()
}
