package crdtstate_test

import (
	"maps"
	"testing"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

func TestRecordsAreReplicatedAndRemoved(t *testing.T) {
	const notes, other pinset.RecordKind[string] = "note", "notes"
	c := crdtstatetest.New(t, 2)
	all := c.All()
	feed := all[1].Subscribe()
	one, _ := notes.Set("a/b", "one")
	two, _ := notes.Set("a", "two")
	foreign, _ := other.Set("c", "three")
	c.Commit(all[0], one, two, foreign)
	c.Commit(all[0], notes.Remove("a"))
	c.Pull(all[1], all[0])
	if changes, err := feed.Next(t.Context()); err != nil || !changes.Records {
		t.Errorf("changes: %+v, %v", changes, err)
	}

	entries, err := all[1].Records(t.Context(), notes.Prefix())
	if got := notes.Decode(entries); err != nil || len(entries) != 1 || !maps.Equal(got, map[string]string{"a/b": "one"}) {
		t.Errorf("records: %v, %v", got, err)
	}

	for _, key := range []string{"/r/note", "/r/note/", "/r/Note/me", "/r/n0te/me", "/r/note/ME", "/r/note/me/me"} {
		if _, err := all[0].Commit(t.Context(), pinset.Op{Key: key, Value: one.Value}); pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("key %s: %v", key, err)
		}
	}
}
