package cluster

import (
	"context"

	"github.com/pinfold/pinfold/pinset"
)

// Splitter keeps the parts of split pins; see package split.
type Splitter interface {
	// Written is called after a split pin was written again. It writes the parts again, too, so
	// that they win together with it against a concurrent removal.
	Written(ctx context.Context, parent pinset.Pin) error
	// Removed is called after this peer has removed a split pin.
	Removed(ctx context.Context, parent pinset.Pin)
}

// SetSplitter must be called before the first change of a pin.
func (c *Cluster) SetSplitter(s Splitter) { c.splitter = s }

// rewriteParts tells the splitter about the split pins among some changes.
func rewriteParts(ctx context.Context, s Splitter, written []pinset.Op) error {
	for _, op := range written {
		p, err := pinset.Check(op.Key, op.Value)
		if err == nil && s != nil && p.Split {
			err = s.Written(ctx, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
