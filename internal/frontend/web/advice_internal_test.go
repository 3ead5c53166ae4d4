package web

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

func TestAdviceShowsEachActionInTheWayOfThePage(t *testing.T) {
	v := &view{Program: "pinfold --dir /x", Members: []memberBar{{Name: "bob"}}}
	for want, todo := range map[string]pinset.Todo{
		`Any words at all <a href="/web/items">Show items</a> and more.`:                 pinset.Advise("any words at all %q and more", pinset.DoPinLs),
		`Ask, and <a href="/web/members?steward=again">Join again</a>.`:                  pinset.Advise("ask, and run: %s", pinset.DoJoinAgain),
		`Reworded<a href="/web/rules">Show the rules</a>.`:                               {Advice: "reworded", Actions: []pinset.Action{{Kind: pinset.DoRuleLs}}},
		"If so, choose “Change role” in the menu of that member.":                        pinset.Advise("if so, %s", pinset.DoConfirmRole),
		"Or: <code>pinfold --dir /x peers evict &#34;&lt;b&#34;</code> (in a terminal).": pinset.Advise("or: %s", pinset.DoPeersEvict.With("<b")),
		"Ask each of them to run: <code>pinfold steward accept bob</code>.":              pinset.Advise("ask each of them to run: %s", pinset.DoStewardAccept.With("bob").Elsewhere()),
		"Run <code>ipfs repo gc</code><br>there.":                                        pinset.Advise("run %q there", pinset.DoOtherProgram.With("ipfs", "repo", "gc")),

		"First: <code>pinfold --dir /x gc</code> (in a terminal).<br>Then: <code>pinfold --dir /x peers evict -- -x</code> (in a terminal).": pinset.Advise("first: %s. Then: %s", pinset.DoGC, pinset.DoPeersEvict.With("-x")),

		"bob refuses it. Bobsleighs do not. pinfold waits.": pinset.Advise("bob refuses it\nbobsleighs do not\npinfold waits"),
	} {
		if got := string(v.Advice(todo)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestHintKeepsItsActionsOnTheWayThroughTheAPI(t *testing.T) {
	inner := pinset.Advise("see %q", pinset.DoEvents)
	failed := fmt.Errorf("list: %w", pinset.Invalid("no").WithHint("%s, then: %s", inner, pinset.DoRuleLs))
	body, err := json.Marshal(api.NewProblem(failed, 0))
	if err != nil {
		t.Fatal(err)
	}

	todo := pinset.TodoOf(api.DecodeProblem(400, body))
	if want := "see `pinfold events`, then: pinfold rule ls"; todo.Advice != want {
		t.Errorf("the terminal gets %q, want %q", todo.Advice, want)
	}
	want := `See <a href="/web/computer?events">Show all events</a>, then: <a href="/web/rules">Show the rules</a>.`
	if got := string(new(view).Advice(todo)); got != want {
		t.Errorf("the page gets %q, want %q", got, want)
	}
}
