package cluster

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Export passes the pins to writePin, sorted by key, after one call of writeHeader. The
// returned signature proves that no pin is missing.
func (c *Cluster) Export(ctx context.Context, writeHeader func(e pinset.Export, signature []byte) error, writePin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error) {
	e = pinset.Export{Cluster: string(c.state.Authority().Founding().ID()), Name: c.state.Authority().Founding().Name(), By: c.self, At: c.members.Now().UTC().Truncate(time.Second)}
	if signature, err = c.cfg.Key.Private().Sign(e.Head()); err == nil {
		err = writeHeader(e, signature)
	}
	if err != nil {
		return e, nil, err
	}
	var digest pinset.ExportDigest
	for p, err := range c.state.Pins(ctx, "") {
		if err == nil {
			err = digest.Add(p)
		}
		if err == nil {
			err = writePin(p)
		}
		if err != nil {
			return e, nil, err
		}
	}
	e.Pins, e.Digest = digest.Sum()
	signature, err = c.cfg.Key.Private().Sign(e.End())
	return e, signature, err
}

// groupSize is the number of pins that Import reads and commits together.
const groupSize = maxOps

// Import adds the listed pins, and skips invalid lines. It changes existing pins only if
// o.Replace is set. After an error, some pins may have been imported.
func (c *Cluster) Import(ctx context.Context, lines iter.Seq2[pinset.ImportLine, error], o pinset.ImportOptions) (pinset.Import, error) {
	if err := c.members.CheckWriter(); err != nil {
		return pinset.Import{}, err
	}
	out := pinset.Import{DryRun: o.DryRun}
	var group []pinset.ImportLine
	seen := map[string]bool{}
	for l, err := range lines {
		if err != nil {
			return out, err
		}
		out.Lines++
		if l.Err != nil {
			out.AddBadLine(l.Line, l.Text, l.Err)
			continue
		}
		key := l.Pin.Key()
		if len(group) == groupSize || seen[key] { // importGroup needs different pins, so import the earlier line about this pin first
			if err := c.importGroup(ctx, group, o, &out); err != nil {
				return out, err
			}
			group = nil
			clear(seen)
		}
		seen[key] = true
		group = append(group, l)
	}
	err := c.importGroup(ctx, group, o, &out)
	return out, err
}

// importGroup imports several pins at once. No pin may occur twice.
func (c *Cluster) importGroup(ctx context.Context, group []pinset.ImportLine, o pinset.ImportOptions, out *pinset.Import) error {
	pins := make([]pinset.Pin, len(group))
	for i, l := range group {
		pins[i] = l.Pin
	}
	_, err := c.changePins(ctx, pins, func(i int, existing []pinset.Pin) (pinset.Op, error) {
		op, err := c.importPin(group[i], existing, o, out)
		if o.DryRun {
			op = pinset.Op{}
		}
		return op, err
	})
	return err
}

// importPin checks one line of an import, and counts it in the statistics. It returns the
// change that must be committed, or an empty one.
func (c *Cluster) importPin(l pinset.ImportLine, pins []pinset.Pin, o pinset.ImportOptions, out *pinset.Import) (op pinset.Op, err error) {
	if l.Pin.Expired(c.members.Now()) {
		out.Expired++
		return op, nil
	}
	old, exists := pinBy(pins, l.Pin.Owner)
	unchanged := pinset.Op{Key: old.Key()}
	if exists {
		if unchanged.Value, err = old.Encode(); err != nil {
			return op, err
		}
	}
	p := c.withoutFormerMembers(l.Pin)
	if l.Foreign && !exists {
		p.Salt = c.chooseSalt(p, pins)
	}
	op, _, err = c.pinOp(p, pins)
	switch {
	case pinset.KindOf(err) == pinset.KindInvalid:
		out.AddBadLine(l.Line, l.Text, err)
		return pinset.Op{}, nil
	case pinset.KindOf(err) == pinset.KindConflict: // keep the existing pin, because it is recursive and the imported one is direct
		out.Kept++
		return unchanged, nil
	case err != nil:
		return op, err
	case exists && bytes.Equal(unchanged.Value, op.Value):
		out.Same++
		return op, nil
	case exists && !o.Replace:
		out.Kept++
		return unchanged, nil
	case exists:
		out.Changed++
	default:
		out.Added++
	}
	out.Dropped += uint64(len(l.Pin.Include) - len(p.Include))
	return op, nil
}

func (c *Cluster) withoutFormerMembers(p pinset.Pin) pinset.Pin {
	p.Include = slices.DeleteFunc(slices.Clone(p.Include), func(id peer.ID) bool { return !c.members.IsMember(id) })
	return p
}
