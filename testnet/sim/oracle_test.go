package sim

import (
	"fmt"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// write is a pin or unpin that a peer was asked for.
type write struct {
	remove     bool
	acked      bool // acknowledged; other writes may have happened as well
	author     peer.ID
	seq        uint64
	seenBefore pinset.Vector // what the peer had seen before the write, as numbers of each author's deltas
	seenAfter  pinset.Vector // what it had seen after the write
	step       int
	info       string // for error messages
}

// oracle records all writes by key, and knows which pins must exist in the end. A pin exists
// until a peer that has seen it removes it.
type oracle struct{ writes map[string][]write }

// forget marks the writes of an author after seq as uncertain, because the author was
// removed before they reached others.
func (o *oracle) forget(author peer.ID, seq uint64) {
	for _, ws := range o.writes {
		for i := range ws {
			if ws[i].author == author && ws[i].seq > seq {
				ws[i].acked = false
			}
		}
	}
}

// verdict is whether a key must exist.
type verdict uint8

const (
	either verdict = iota // depends on a write that was not acknowledged
	pinned
	gone
)

func (v verdict) String() string { return [...]string{"either", "pinned", "gone"}[v] }

func (o *oracle) add(key string, w write) {
	if o.writes == nil {
		o.writes = make(map[string][]write)
	}
	o.writes[key] = append(o.writes[key], w)
}

// removed reports whether w has surely or perhaps removed the pin that a made.
func (w *write) removed(a *write) (surely, perhaps bool) {
	if !w.remove {
		return false, false
	}
	if !w.acked {
		return false, true
	}
	if !a.acked { // its number is unknown
		return false, true
	}
	return a.seq <= w.seenBefore[a.author].Seq, a.seq <= w.seenAfter[a.author].Seq
}

func (o *oracle) verdict(key string) verdict {
	v := gone
	for i := range o.writes[key] {
		a := &o.writes[key][i]
		if a.remove {
			continue
		}

		surely := false
		perhaps := false
		for j := range o.writes[key] {
			s, p := o.writes[key][j].removed(a)
			surely = surely || s
			perhaps = perhaps || p
		}

		switch {
		case surely:
		case a.acked && !perhaps:
			return pinned
		default:
			v = either
		}
	}
	return v
}

// check compares the existing keys with the expected ones.
func (o *oracle) check(have map[string]bool) error {
	for key := range have {
		if _, known := o.writes[key]; !known {
			return fmt.Errorf("%s exists, but no peer has pinned it", key)
		}
	}
	for key := range o.writes {
		v := o.verdict(key)
		isLost := v == pinned && !have[key]
		isBack := v == gone && have[key]
		if isLost || isBack {
			return fmt.Errorf("%s must be %s, but exists: %v; %s", key, v, have[key], o.writesOf(key))
		}
	}
	return nil
}

func (o *oracle) writesOf(key string) string {
	text := ""
	for _, w := range o.writes[key] {
		text += fmt.Sprintf("\n\tstep %d: %s remove=%v acked=%v author=%s seq=%d", w.step, w.info, w.remove, w.acked, shortID(w.author), w.seq)
	}
	return text
}

func shortID(p peer.ID) string {
	s := p.String()
	return s[max(0, len(s)-6):]
}

// receipt adds the result of the write.
func (w *write) receipt(r pinset.ChangeID, err error) {
	w.acked = err == nil
	w.author = r.Author
	w.seq = r.Seq
	if err != nil {
		w.info += ": " + err.Error()
	}
}
