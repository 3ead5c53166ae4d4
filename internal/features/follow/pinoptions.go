package follow

import (
	"context"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// applyPinOptions gives the pins that the source has already the options that a request names.
// Otherwise a source that does not change would never get the copies that the user has asked for.
func (s source) applyPinOptions(ctx context.Context, named map[string]string) error {
	if len(named) == 0 {
		return nil
	}
	pins, err := s.pins(ctx)
	if err != nil {
		return err
	}
	template, err := s.template(false)
	if err != nil {
		return err
	}

	return s.cfg.Pins.ChangePins(ctx, pins, func(_ int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		if !exists || current.Expired(s.cfg.Clock.Now()) {
			return current, false
		}

		next := withOptions(current, template, named)
		if slices.Contains(current.Include, s.cfg.Self) { // the follower holds what it has read
			next.Include = append(slices.Clone(next.Include), s.cfg.Self)
		}
		next.Normalise()
		return next, len(api.ChangedOptions(current, next)) > 0
	})
}

// withOptions returns a pin with the named options of a template. Its layout, whole, in parts or with a code, stays.
func withOptions(p, template pinset.Pin, named map[string]string) pinset.Pin {
	hasCopies := p.Raid == 0 // a code takes the place of copies and named members
	for name := range named {
		switch {
		case strings.HasPrefix(name, "meta-"):
			p.Metadata = template.Metadata
		case name == "tags":
			p.Tags = template.Tags
		case name == "priority":
			p.Priority = template.Priority
		case strings.HasPrefix(name, "replication") && hasCopies:
			p.Replication = template.Replication
		case name == "user-allocations" && hasCopies:
			p.Include = template.Include
		}
	}
	return p
}
