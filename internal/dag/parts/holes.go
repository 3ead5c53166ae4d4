package parts

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/pinset"
)

// MaxHoles is the maximum number of holes in a manifest. Strangers choose the links, and each hole
// costs a pin.
const MaxHoles = 10_000

const (
	maxPostponed = 1 << 20
	patientReads = 32 // number of postponed blocks that are read at the same time
)

var errTooManyHoles = pinset.Errorf(pinset.KindRefused, "more than %d pieces of the data cannot be found", MaxHoles).
	WithHint("the members keep what was found. Pin the folders in it one by one")

// search is the state of Cutter.Rescue.
type search struct {
	brief     ipld.NodeGetter
	postponed map[cid.Cid]bool
	next      []cid.Cid // the postponed links that were not read again yet
	holes     int
}

func (s *search) isPostponed(k cid.Cid) bool { return s != nil && s.postponed[k] }

func (s *search) postpone(k cid.Cid) error {
	if len(s.postponed) >= maxPostponed {
		return errTooManyHoles
	}
	if !s.postponed[k] {
		s.postponed[k] = true
		s.next = append(s.next, k)
	}
	return nil
}

// Keep begins the manifest with parts of an earlier cut. It emits nothing.
func (c *Cutter) Keep(listed []Listing) {
	for _, l := range listed {
		c.listed = append(c.listed, l)
		c.emitted[pinset.V1(l.CID)] = true
	}
}

// Rescue is like Walk for DAGs that can have holes. Both getters must return KindNotFound for a
// block that does not come. A block that brief does not find is postponed until all new parts are emitted.
// If patient does not find it either, it is listed and emitted as a hole. The roots must exist.
//
// The error is KindRefused if there are more than MaxHoles.
func (c *Cutter) Rescue(ctx context.Context, brief, patient ipld.NodeGetter, roots ...cid.Cid) error {
	c.search = &search{brief: brief, postponed: map[cid.Cid]bool{}}
	for _, l := range c.listed {
		if l.IsHole() {
			c.search.holes++
		}
	}
	c.prior.readLeaves(ctx)

	for _, root := range roots {
		nd, err := patient.Get(ctx, root)
		if err != nil {
			return err
		}
		if err := c.walk(ctx, patient, nd, 0, 0); err != nil {
			return err
		}
	}
	if len(c.search.next) == 0 {
		return nil
	}
	if err := c.flush(); err != nil {
		return err
	}

	for s := c.search; len(s.next) > 0; {
		group := slices.Clone(s.next[:min(len(s.next), patientReads)])
		s.next = s.next[len(group):]
		if err := c.readAgain(ctx, patient, group); err != nil {
			return err
		}
	}
	return nil
}

// readAgain adds postponed links, each with the DAG below it or as a hole.
func (c *Cutter) readAgain(ctx context.Context, dag ipld.NodeGetter, links []cid.Cid) error {
	found := make([]ipld.Node, len(links))
	g, reading := errgroup.WithContext(ctx)
	for i, k := range links {
		g.Go(func() (err error) {
			found[i], err = c.get(reading, dag, k)
			return err
		})
	}
	err := g.Wait()

	for i := 0; i < len(links) && err == nil; i++ {
		if found[i] == nil {
			err = c.addHole(links[i])
		} else {
			err = c.walk(ctx, dag, found[i], 0, 0)
		}
	}
	return err
}

// get reads a block. In a search, the result for one that does not come is nil.
func (c *Cutter) get(ctx context.Context, dag ipld.NodeGetter, k cid.Cid) (ipld.Node, error) {
	nd, err := dag.Get(ctx, k)
	if err != nil && c.search != nil && pinset.KindOf(err) == pinset.KindNotFound {
		return nil, ctx.Err()
	}
	return nd, err
}

func (c *Cutter) addHole(k cid.Cid) error {
	if c.emitted[pinset.V1(k)] {
		return nil
	}
	if c.search.holes >= MaxHoles {
		return cmp.Or[error](c.flush(), errTooManyHoles)
	}

	c.search.holes++
	hole := Listing{CID: k, Unread: true}
	c.Keep([]Listing{hole})
	return c.emit([]Part{{Listing: hole}})
}
