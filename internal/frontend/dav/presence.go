package dav

import (
	"context"

	"github.com/ipfs/go-cid"
)

// Thousands of aliases and rows of lists can be dead, so the
// status reports decide whether one is worth reading. They also tell where a path leads.

// presence is what the status reports say about an alias or a row.
type presence uint8

const (
	neverFound presence = iota // it is left out
	gone                       // it is listed, so that a client does not delete its own copy
	present
)

// locate replaces an alias or a row by the entry of its data. Other entries are always present.
func (t *tree) locate(ctx context.Context, e *entry) (presence, error) {
	if e.unlocated == nil {
		return present, nil
	}
	s, err := t.copies(ctx, e.unlocated.cid)
	if err != nil {
		return neverFound, err
	}

	data := *e.unlocated
	data.mayBeDead = false
	if s.Path != nil {
		data.size = s.Path.Size
		if data.cid, err = cid.Decode(s.Path.Target); err != nil { // the path is not resolved
			return neverFound, nil
		}
		if len(s.Path.Pins) > 0 { // the file needs none of its folders
			s = s.Path.Pins[0]
		}
	}

	*e = data.entry(e.name)
	switch {
	case s.Copies > 0, s.Remnant != nil && s.Remnant.Copies > 0:
		return present, nil
	case s.Had, data.size > 0, s.Remnant != nil:
		return gone, nil
	}
	return neverFound, nil
}
