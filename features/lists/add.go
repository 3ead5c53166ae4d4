package lists

import (
	"context"
	"iter"
	"path"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

const maxProblems = 1000 // in one Tally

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
}

// Add pins entries with the options of their list. A bad entry never stops the others. An address
// with a path becomes a lookup, so Add never waits for a search. Without entries,
// Add changes the options of all pins in the list.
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

		targets, total, err := k.sortEntries(ctx, r)
		if err == nil {
			var stored Tally
			stored, err = k.store(ctx, model, targets)
			total.merge(stored)
		}
		yield(total, err)
	}
}

// options returns a pin without a CID that has the owner and the options of a list, which need not exist.
func (k *Keeper) options(ctx context.Context, list ByName) (pinset.Pin, error) {
	model := pinset.Pin{Owner: list.owner()}
	for p, err := range k.pins(ctx, list, pinset.ByCID) {
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return model, err
		}
		model.Replication = p.Replication
		model.Gateway = p.Gateway
		break
	}
	return model, nil
}

// model is like options, but includes the options of a request.
func (k *Keeper) model(ctx context.Context, r AddRequest) (pinset.Pin, error) {
	model, err := k.options(ctx, r.ByName)
	if err != nil {
		return model, err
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

// sortEntries returns the entries that are to be pinned. It counts the bad ones, and the paths that the
// list has, whose lookups may be gone by now.
func (k *Keeper) sortEntries(ctx context.Context, r AddRequest) (targets []target, skipped Tally, err error) {
	known := sync.OnceValues(func() (map[pinset.Address]bool, error) { return k.addresses(ctx, r.ByName) })
	for _, e := range r.Entries {
		a, ok := parse(e.Address)
		if !ok {
			skipped.fail(e, "is not an address on IPFS")
			continue
		}
		a.Path = path.Clean("/" + a.Path)[1:]
		if a.Path == "" {
			targets = append(targets, target{e, a})
			continue
		}

		has, err := known()
		switch {
		case err != nil:
			return nil, skipped, err
		case has[a.V1()]:
			skipped.Existed++
		default:
			targets = append(targets, target{e, a})
		}
	}
	return targets, skipped, nil
}

// addresses returns the CIDs in a list, and the paths that have led to them.
func (k *Keeper) addresses(ctx context.Context, list ByName) (map[pinset.Address]bool, error) {
	known := map[pinset.Address]bool{}
	for p, err := range k.pins(ctx, list, pinset.ByCID) {
		if pinset.KindOf(err) == pinset.KindNotFound {
			break
		}
		if err != nil {
			return nil, err
		}

		known[pinset.Address{Root: p.CID}.V1()] = true
		known[p.At().V1()] = true
	}
	return known, nil
}

// store pins targets, and counts those that cannot be pinned.
func (k *Keeper) store(ctx context.Context, model pinset.Pin, targets []target) (o Tally, err error) {
	model.By = k.members.AsAdder()
	model.Rescued = true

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
		return current.AddedBy(model.By), true // writing it again protects it from a concurrent removal
	})
	return o, err
}

// pin returns the pin for a target, or the reason why there can be none.
func (t target) pin(model pinset.Pin) (p pinset.Pin, problem string) {
	if t.address.Root.Type() == cid.Libp2pKey {
		return p, "is an IPNS name, and only data can be pinned"
	}

	p = model
	p.CID = t.address.Root
	p.Name = shorten(t.Name, pinset.MaxName)
	if t.Direct {
		p.Mode = pinset.Direct
	}
	if t.address.Path != "" {
		p.Address = t.address.String()
		p.CID = pinset.LookupCID(p.Address)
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
