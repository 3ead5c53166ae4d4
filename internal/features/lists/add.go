package lists

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// apply returns a pin with the options that are set.
func (o Options) apply(p pinset.Pin) (_ pinset.Pin, err error) {
	if o.Gateway != nil {
		p.Gateway = *o.Gateway
	}
	if o.Origins != nil {
		p.Origins = strings.Fields(strings.ReplaceAll(*o.Origins, ",", " "))
	}
	if o.Replication != "" {
		p.Replication, err = pinset.ParseReplication(o.Replication)
	}
	return p, err
}

// Add pins entries with the options of their list. A bad entry never stops the others. An address
// with a path becomes a lookup, so Add never waits for a search. Without entries,
// Add changes the options of all pins in the list.
func (ls *Service) Add(ctx context.Context, r AddRequest) iter.Seq2[Tally, error] {
	return func(yield func(Tally, error) bool) {
		model, err := ls.model(ctx, r)
		if err == nil && len(r.Entries) == 0 {
			err = ls.setOptions(ctx, r)
		}
		if err != nil {
			yield(Tally{}, err)
			return
		}

		yield(ls.store(ctx, model, r))
	}
}

// options returns a pin without a CID that has the owner and the options of a list, which need not exist.
func (ls *Service) options(ctx context.Context, list ByName) (model pinset.Pin, exists bool, _ error) {
	model = pinset.Pin{Owner: list.owner()}
	for p, err := range ls.pins(ctx, list, pinset.ByCID) {
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return model, false, err
		}

		exists = err == nil
		model.Replication = p.Replication
		model.Gateway = p.Gateway
		model.Origins = p.Origins
		break
	}
	return model, exists, nil
}

// model is like options, but includes the options of a request.
func (ls *Service) model(ctx context.Context, r AddRequest) (pinset.Pin, error) {
	model, _, err := ls.options(ctx, r.ByName)
	if err != nil {
		return model, err
	}
	if err := ls.members.CheckWriter(); err != nil {
		return model, err
	}
	return r.apply(model)
}

func (ls *Service) setOptions(ctx context.Context, r AddRequest) error {
	pins, err := ls.keys(ctx, r.ByName)
	if err != nil {
		return err
	}
	return ls.cfg.Pins.ChangePins(ctx, pins, func(_ int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		p, _ := r.apply(current) // model has checked the options
		differs := p.Replication != current.Replication || p.Gateway != current.Gateway || !slices.Equal(p.Origins, current.Origins)
		return p, exists && differs
	})
}

// store pins the entries of a request, and counts those that cannot be pinned.
func (ls *Service) store(ctx context.Context, model pinset.Pin, r AddRequest) (o Tally, err error) {
	model.By = ls.members.AsAdder()
	model.Rescued = true

	var pins []pinset.Pin
	var renames []bool
	index := map[string]int{}
	var pairs []pair
	for _, e := range r.Entries {
		p, h := e.pin(model)
		if h.kind != "" {
			o.LeaveOut(BadEntry{Line: e.Line, Address: h.text, Kind: h.kind, Reason: h.reason})
			continue
		}
		if from := RowCID(e.From); from.Defined() {
			pairs = append(pairs, pair{row: from, link: pinset.V1(p.CID), field: shorten(e.Field, maxQuoted)})
		}

		if i, isRepeated := index[p.Key()]; isRepeated {
			pins[i].Mode = min(pins[i].Mode, p.Mode)
			o.Existed++
			continue
		}
		index[p.Key()] = len(pins)
		pins = append(pins, p)
		renames = append(renames, e.Renames)
	}

	// The records come first, because they mean nothing without the pins.
	if err := ls.storePairs(ctx, r.ByName, pairs); err != nil {
		return o, err
	}

	err = ls.cfg.Pins.ChangePins(ctx, pins, func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		if !exists {
			o.Added++
			return pins[i], true
		}
		o.Existed++
		if renames[i] && current.Name != pins[i].Name {
			o.Renamed++
			current.Name = pins[i].Name
		}
		current.Mode = min(current.Mode, pins[i].Mode)
		return current.AddedBy(model.By), true // writing it again protects it from a concurrent removal
	})
	return o, err
}

// pin returns the pin for an entry. If there can be none, the hit is left out.
func (e Entry) pin(model pinset.Pin) (p pinset.Pin, h hit) {
	if h = parse(e.Address); h.kind != "" {
		return p, h
	}

	p = model
	p.CID = h.address.Root
	p.Name = shorten(e.Name, pinset.MaxName)
	if e.Direct {
		p.Mode = pinset.Direct
	}
	if h.address.Path != "" {
		p.Address = h.address.String()
		p.CID = pinset.AliasCID(p.Address)
	}

	value, err := p.Encode()
	if err == nil {
		_, err = pinset.Check(p.Key(), value)
	}
	if err != nil {
		h.leaveOut(Unreadable, "cannot be pinned: "+err.Error())
	}
	return p, h
}
