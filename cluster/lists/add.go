package lists

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxProblems   = 1000 // in one Tally
	parallelPaths = 64
)

// pathPatience is how long each round waits for one path. The short round comes first, so that
// dead paths do not hold up those that answer at once.
var pathPatience = []time.Duration{2 * time.Second, 30 * time.Second}

func (o *Tally) fail(e Entry, reason string) {
	o.merge(Tally{Failed: 1, Problems: []BadEntry{{Line: e.Line, Address: shorten(e.Address, maxAddress), Reason: reason}}})
}

func (o *Tally) merge(more Tally) {
	o.Added += more.Added
	o.Existed += more.Existed
	o.Failed += more.Failed
	o.Problems = append(o.Problems, more.Problems[:min(len(more.Problems), maxProblems-len(o.Problems))]...)
}

// apply returns a pin with the options that are set.
func (o Options) apply(p pinset.Pin) (_ pinset.Pin, err error) {
	if o.Gateway != nil {
		p.Gateway = *o.Gateway
	}
	if o.Replication != "" {
		p.Replication, err = pinset.ParseReplication(o.Replication)
	}
	return p, err
}

// target is an entry on its way to a pin.
type target struct {
	Entry
	address pinset.Address
	cid     cid.Cid // undefined if the path is not resolved
	problem string  // why the path can never be resolved
}

// Add pins entries with the options of their list. A bad entry never stops the others. Without
// entries, Add changes the options of all pins in the list.
func (k *Keeper) Add(ctx context.Context, r AddRequest) iter.Seq2[Tally, error] {
	return func(yield func(Tally, error) bool) {
		model, err := k.model(ctx, r)
		if err == nil && len(r.Entries) == 0 {
			err = k.setOptions(ctx, r)
		}
		if err != nil {
			yield(Tally{}, err)
			return
		}

		plain, paths, skipped, err := k.sortEntries(ctx, r)
		if !yield(skipped, err) || err != nil {
			return
		}

		store := func(targets []target) bool {
			outcome, err := k.store(ctx, model, targets)
			return yield(outcome, err) && err == nil
		}
		if !store(plain) {
			return
		}

		for _, patience := range pathPatience {
			var ok bool
			if paths, ok = k.resolveAll(ctx, paths, patience, store); !ok {
				return
			}
		}

		var late Tally
		for _, t := range paths {
			late.fail(t.Entry, "has a path that was not found in time; add it again later")
		}
		yield(late, ctx.Err())
	}
}

// model returns a pin without a CID that has the owner and the options for new pins.
func (k *Keeper) model(ctx context.Context, r AddRequest) (pinset.Pin, error) {
	model := pinset.Pin{Owner: r.owner()}
	for p, err := range k.pins(ctx, r.ByName) {
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return model, err
		}
		model.Replication = p.Replication
		model.Gateway = p.Gateway
		break
	}

	if err := k.members.CheckWriter(); err != nil {
		return model, err
	}
	return r.apply(model)
}

func (k *Keeper) setOptions(ctx context.Context, r AddRequest) error {
	pins, err := k.keys(ctx, r.ByName)
	if err != nil {
		return err
	}
	return k.cfg.Pins.ChangePins(ctx, pins, func(_ int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		p, _ := r.apply(current) // model has checked the options
		differs := p.Replication != current.Replication || p.Gateway != current.Gateway
		return p, exists && differs
	})
}

// sortEntries separates the entries that need to be resolved from those that do not. It counts
// the bad ones, and the paths that the list has, whose source may be gone by now.
func (k *Keeper) sortEntries(ctx context.Context, r AddRequest) (plain, paths []target, skipped Tally, err error) {
	known := sync.OnceValues(func() (map[pinset.Address]bool, error) { return k.addresses(ctx, r.ByName) })
	for _, e := range r.Entries {
		a, ok := parse(e.Address)
		if !ok {
			skipped.fail(e, "is not an address on IPFS")
			continue
		}
		if a.Path == "" {
			plain = append(plain, target{Entry: e, address: a, cid: a.Root})
			continue
		}

		has, err := known()
		switch {
		case err != nil:
			return nil, nil, skipped, err
		case has[normalised(a)]:
			skipped.Existed++
		default:
			paths = append(paths, target{Entry: e, address: a})
		}
	}
	return plain, paths, skipped, nil
}

// normalised returns the same value for all spellings of an address.
func normalised(a pinset.Address) pinset.Address {
	return pinset.Address{Root: pinset.V1(a.Root), Path: a.Path}
}

// addresses returns the CIDs in a list, and the paths that have led to them.
func (k *Keeper) addresses(ctx context.Context, list ByName) (map[pinset.Address]bool, error) {
	known := map[pinset.Address]bool{}
	for p, err := range k.pins(ctx, list) {
		if pinset.KindOf(err) == pinset.KindNotFound {
			break
		}
		if err != nil {
			return nil, err
		}

		known[normalised(pinset.Address{Root: p.CID})] = true
		if a, ok := parse(addressOf(p)); ok {
			known[normalised(a)] = true
		}
	}
	return known, nil
}

// store pins targets that are resolved, and counts those with a problem.
func (k *Keeper) store(ctx context.Context, model pinset.Pin, targets []target) (o Tally, err error) {
	var pins []pinset.Pin
	index := map[string]int{}
	for _, t := range targets {
		p, problem := t.pin(model)
		if problem != "" {
			o.fail(t.Entry, problem)
			continue
		}

		if i, isRepeated := index[p.Key()]; isRepeated {
			pins[i].Mode = min(pins[i].Mode, p.Mode)
			o.Existed++
			continue
		}
		index[p.Key()] = len(pins)
		pins = append(pins, p)
	}

	err = k.cfg.Pins.ChangePins(ctx, pins, func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		if !exists {
			o.Added++
			return pins[i], true
		}
		o.Existed++
		current.Mode = min(current.Mode, pins[i].Mode)
		return current, true // writing it again protects it from a concurrent removal
	})
	return o, err
}

// pin returns the pin for a target, or the reason why there can be none.
func (t target) pin(model pinset.Pin) (p pinset.Pin, problem string) {
	if t.problem != "" {
		return p, t.problem
	}
	if t.cid.Type() == cid.Libp2pKey {
		return p, "is an IPNS name, and only data can be pinned"
	}

	p = model
	p.CID = t.cid
	p.Name = shorten(t.Name, pinset.MaxName)
	if t.Direct {
		p.Mode = pinset.Direct
	}
	if t.address.Path != "" {
		p.Metadata = map[string]string{addressMetadata: addressText(t.address)}
	}

	value, err := p.Encode()
	if err == nil {
		_, err = pinset.Check(p.Key(), value)
	}
	if err != nil {
		return p, "cannot be pinned: " + err.Error()
	}
	return p, ""
}

// resolveAll passes targets to store as soon as their paths are resolved or have a problem, and
// returns the others. ok is false if store has returned false.
func (k *Keeper) resolveAll(ctx context.Context, targets []target, patience time.Duration, store func([]target) bool) (left []target, ok bool) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	todo, done := make(chan target, len(targets)), make(chan target, len(targets))
	for _, t := range targets {
		todo <- t
	}
	close(todo)

	var deadRoots sync.Map
	for range min(parallelPaths, len(targets)) {
		workers.Go(func() {
			for t := range todo {
				done <- k.resolve(ctx, t, patience, &deadRoots)
			}
		})
	}

	var ready []target
	for range targets {
		if t := <-done; t.cid.Defined() || t.problem != "" {
			ready = append(ready, t)
		} else {
			left = append(left, t)
		}
		if len(ready) == 0 || len(done) > 0 {
			continue
		}
		if !store(ready) {
			return nil, false
		}
		ready = nil
	}
	return left, true
}

// resolve follows the path of a target. Once a root has not arrived, its other paths do not wait for it.
func (k *Keeper) resolve(ctx context.Context, t target, patience time.Duration, deadRoots *sync.Map) target {
	root := t.address.Root
	if _, isDead := deadRoots.Load(root); isDead || ctx.Err() != nil {
		return t
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	dag := k.cfg.Reader(ctx, root)
	_, err := dag.Get(ctx, root)
	if err != nil && ctx.Err() != nil {
		deadRoots.Store(root, true)
		return t
	}

	node, err := unixfs.Resolve(ctx, dag, t.address.String())
	switch {
	case err == nil:
		t.cid = node.Cid()
	case ctx.Err() == nil:
		t.problem = "has a path that cannot be followed: " + err.Error()
	}
	return t
}
