package item

import (
	"testing"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

func TestSelfOutlivesHerKey(t *testing.T) {
	ids := identitytest.New(t, 3)
	a, old, bob := ids.Authority(3), ids.Keys[1], ids.ID(0)
	before := NewSelf(a, old)
	after := NewSelf(a, ids.Keys[2].Succeeding(old, ""), old)

	if !after.Is(old.ID()) || after.Is(bob) {
		t.Errorf("her peers are %v, want her old and her new one", after.Peers())
	}
	made := versions{}.then(old.ID()).then(old.ID()).then(bob)
	for i, want := range []bool{true, true, false} {
		if got := after.HasMade(made[i]); got != want {
			t.Errorf("HasMade(version %d) = %v, want %v", i+1, got, want)
		}
	}
	if got := after.Others(made[2].By); len(got) != 1 || !got.Includes(pinset.AddersOf(bob)) {
		t.Errorf("Others = %v, want only Bob", got)
	}

	if !after.Folder("home").IsIn(before.Folder("home").String()) {
		t.Error("she no longer knows the folder from which she has added")
	}
	if after.Folder("work").IsIn(before.Folder("home").String()) {
		t.Error("she takes another folder for it")
	}

	// A saved key has the IDs of the earlier ones, but not these keys.
	if restored := NewSelf(a, ids.Keys[2].Succeeding(old, "")); !restored.Folder("home").IsIn(after.Folder("home").String()) {
		t.Error("with her saved key, she does not know the folder of her latest version")
	}
}
