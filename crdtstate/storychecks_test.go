package crdtstate_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/crdtstate"
)

// This file has the steps that fail a story, whatever output its file expects.

// verify checks that each state matches a naive replay of its log, that all are equal, and that they
// have exactly the promised values.
func (s *story) verify(computers []*computer) {
	if s.badSnapshot != nil {
		s.t.Fatalf("a snapshot was refused: %s", s.explain(s.badSnapshot))
	}

	first := computers[0]
	for _, c := range computers {
		s.checkEqual(c.name, c.state, first)
		check(s.t, c.state)
	}

	for _, item := range s.items {
		got := slices.Compact(slices.Sorted(slices.Values(liveNames(s.t, first.state, s.pinOf(item).Key()))))
		want := slices.Sorted(maps.Keys(s.promised[item]))
		if slices.ContainsFunc(want, func(name string) bool { return !slices.Contains(got, name) }) {
			s.t.Fatalf("a value is lost: %s has the names %q, want %q", item, got, want)
		}
		if !slices.Equal(got, want) {
			s.t.Fatalf("a removed value is back: %s has the names %q, want %q", item, got, want)
		}
	}
	s.say("one digest, and nothing is lost")
}

// checkEqual compares a state with that of a computer. It begins with what it can say in words.
func (s *story) checkEqual(name string, state *crdtstate.State, model *computer) {
	heads := func(state *crdtstate.State) string { return "the heads " + s.deltaNames(state.Summary().Heads...) }
	epoch := func(state *crdtstate.State) string { return fmt.Sprint("epoch ", state.Epoch()) }
	for _, view := range []func(*crdtstate.State) string{epoch, heads, s.pins, s.rights} {
		if got, want := view(state), view(model.state); got != want {
			s.t.Fatalf("%s has %s, but %s has %s", name, got, model.name, want)
		}
	}

	if valueOf(state.Info()).Snapshot != valueOf(model.state.Info()).Snapshot {
		s.t.Fatalf("%s and %s have different snapshots of epoch %d", name, model.name, state.Epoch())
	}
	agree(s.t, model.state, state)
}

// everyOrder delivers a computer's deltas to new states, one by one, in every order in which parents come
// before their children. All must end like that computer. It prints how many different orders and logs it saw.
func (s *story) everyOrder(model *computer) {
	if model.state.Epoch() > 0 {
		s.t.Fatal("every-order needs a history without a snapshot")
	}
	deltas := slices.DeleteFunc(slices.Clone(s.deltas[s.prologue:]), func(d namedDelta) bool {
		return !valueOf(model.state.Known(s.t.Context(), d.CID))
	})

	orders := map[string]bool{}
	logs := map[string]bool{}
	forEachOrder(nil, deltas, func(order []namedDelta) {
		orders[fmt.Sprint(order)] = true
		logs[fmt.Sprint(s.receiveInOrder(order, model))] = true
	})
	s.say("%d deltas in %d orders give %d different logs, and one digest", len(deltas), len(orders), len(logs))
}

// forEachOrder calls f with each way in which the rest can follow the placed deltas.
func forEachOrder(placed, rest []namedDelta, f func([]namedDelta)) {
	if len(rest) == 0 {
		f(placed)
	}
	for i, d := range rest {
		isParent := func(other namedDelta) bool { return slices.Contains(d.Parents, other.CID) }
		if !slices.ContainsFunc(rest, isParent) {
			forEachOrder(append(slices.Clip(placed), d), slices.Concat(rest[:i], rest[i+1:]), f)
		}
	}
}

// receiveInOrder checks one order, and returns the names in the resulting log. The receiver is no member,
// so it signs nothing.
func (s *story) receiveInOrder(order []namedDelta, model *computer) (log []string) {
	cfg := s.cluster.Config(0)
	cfg.Key = outsiderKey(s.t)
	state, err := crdtstate.Open(s.t.Context(), cfg)
	s.must(err)
	defer state.Close()
	s.must(state.AcceptStewards(model.stewards.Succession()))

	name := fmt.Sprint("the receiver of ", order)
	var pending [][]byte // the deltas of former members come again, until a member's delta confirms them
	for _, d := range slices.Concat(s.deltas[:s.prologue], order) {
		pending = append(pending, d.Raw)
		_, err := receive(state, pending...)
		if err == nil {
			pending = nil
		} else if !errors.Is(err, crdtstate.ErrNotMember) {
			s.t.Fatalf("%s objects: %s", name, s.explain(err))
		}
	}

	s.checkEqual(name, state, model)
	check(s.t, state)
	for _, b := range valueOf(state.LogBlocks()) {
		log = append(log, s.deltaNames(b.CID))
	}
	return log
}
