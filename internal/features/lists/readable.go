package lists

import (
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// isReadable reports whether the members can send the data of a row now, or a part of it. The file
// at the end of a path needs none of its folders for that.
func (ls *Service) isReadable(s pinset.Summary) bool {
	if s.Path != nil {
		return s.Path.Target != "" && len(s.Path.Pins) > 0 && ls.isReadable(s.Path.Pins[0])
	}
	if s.Remnant != nil && s.Remnant.Copies > 0 {
		return true
	}

	offline := ls.members.Offline()
	if s.Split != nil {
		for _, m := range s.Split.Members {
			if m.Held > 0 && !slices.Contains(offline, m.Peer) {
				return true
			}
		}
	}
	return slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool {
		return h.Status == pinset.StatusPinned && !slices.Contains(offline, h.Peer)
	})
}
