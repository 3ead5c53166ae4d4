package lines

import (
	"math"
	"time"
)

const guessedRate = 1 << 20 // in bytes per second

// Rate estimates how fast a member sends, from about the last second in which it was asked. The zero value is a guess.
type Rate struct{ bytes, seconds float64 }

// Add records bytes that have arrived, and time that was spent waiting for the member.
func (r *Rate) Add(bytes uint64, waited time.Duration) {
	kept := math.Exp(-waited.Seconds())
	r.bytes = kept*r.bytes + float64(bytes)
	r.seconds = kept*r.seconds + (1 - kept)
}

// perSecond lets the guess count as a twentieth of a second, so that the first round trip does not decide.
func (r Rate) perSecond() float64 {
	guess := max(0, 1-r.seconds-r.bytes/guessedRate) / 20
	return max(1, (r.bytes+guess*guessedRate)/max(r.seconds+guess, 0.001))
}

// TimeFor returns how long the member needs for some bytes.
func (r Rate) TimeFor(bytes uint64) time.Duration {
	return time.Duration(min(float64(bytes)/r.perSecond(), 1e9) * float64(time.Second))
}

// BytesIn returns how much the member sends in some time.
func (r Rate) BytesIn(d time.Duration) uint64 { return uint64(r.perSecond() * d.Seconds()) }

// Class says for whom a request is.
type Class int

// The classes of requests.
const (
	Copy     Class = iota
	Urgent         // a copy that does not wait for the others
	Read           // a member waits for it
	Stranger       // a stranger waits for it
)

// IsRead reports whether somebody waits for the blocks.
func (c Class) IsRead() bool { return c >= Read }

// maxRequests leaves room for one other request to a member, such as that of a small pin; see package gossip.
const maxRequests = 3

// Slots counts the running requests to one member, by class.
type Slots [Stranger + 1]int

// Total returns the number of all running requests.
func (s Slots) Total() int { return s[Copy] + s[Urgent] + s[Read] + s[Stranger] }

// HasFree reports whether another request can begin. Neither copies nor strangers take all slots.
func (s Slots) HasFree(c Class) bool {
	limits := Slots{Copy: maxRequests - 1, Urgent: 1, Read: maxRequests, Stranger: maxRequests - 1}
	return s[c] < limits[c] && s.Total() < maxRequests
}
