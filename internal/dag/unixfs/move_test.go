package unixfs_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
)

func TestMove(t *testing.T) {
	many := photos(6000) // a sharded folder
	for _, row := range []struct {
		name, seen, before, from, to, after, says string
		more                                      []string
	}{
		{name: "rename a file", before: "a=1 b", from: "a", to: "c", after: "b c=1"},
		{name: "move a file", before: "a=1 d/b", from: "a", to: "d/a", after: "d/a=1 d/b"},
		{name: "move a folder up", before: "d/a d/e/b=1 d/e/c=2", from: "d/e", to: "e", after: "d/a e/b=1 e/c=2"},
		{name: "a name that begins with the old one", before: "d/a=1", from: "d", to: "d2", after: "d2/a=1"},
		{name: "the same place", before: "a", from: "a", to: "a", after: "a"},
		{name: "a folder that has got a file", seen: "d/a=1", before: "d/a=1 d/b=2", from: "d", to: "e", after: "e/a=1 e/b=2"},
		{name: "in a large folder", more: many, before: "a=1", from: "a", to: "b", after: "b=1"},
		{name: "onto a file", before: "a b", from: "a", to: "b", says: "there is already"},
		{name: "onto a folder", before: "d/a e/b", from: "d", to: "e", says: "there is already"},
		{name: "into itself", before: "d/e/a", from: "d", to: "d/e/d", says: "into itself"},
		{name: "into a file", before: "a b", from: "a", to: "b/a", says: "this is a file"},
		{name: "into a folder that is gone", before: "a", from: "a", to: "d/a", says: "has no folder"},
		{name: "a file that was replaced", seen: "a=1", before: "a=2", from: "a", to: "b", says: "in the meantime"},
		{name: "a file that was removed", seen: "a c", before: "c", from: "a", to: "b", says: "in the meantime"},
	} {
		t.Run(row.name, func(t *testing.T) {
			m := newBlockMap(t)
			root := m.add(append(strings.Fields(row.before), row.more...)...)
			seen, err := unixfs.Stat(t.Context(), m.dag(), m.add(strings.Fields(cmp.Or(row.seen, row.before))...).String()+"/"+row.from)
			if err != nil {
				t.Fatal(err)
			}

			m.fileReads.Store(0)
			got, err := unixfs.NewEditor(m.dag()).Move(t.Context(), root, row.from, row.to, seen)
			if row.says != "" {
				if err == nil || !strings.Contains(err.Error(), row.says) {
					t.Errorf("%v, want %q", err, row.says)
				}
				return
			}
			if reads := m.fileReads.Load(); reads > 2 { // a sharded folder reads its own blocks to see whether it has become small, but no other files
				t.Errorf("it has read %d files", reads)
			}
			if want := m.add(append(strings.Fields(row.after), row.more...)...); err != nil || got != want {
				t.Errorf("%s, want %s: %v", got, want, err)
			}
		})
	}
}

func TestCheckName(t *testing.T) {
	for _, name := range []string{"", " ", ".", "..", "a/b", "a\nb", "a\x00", strings.Repeat("ß", 128)} {
		if unixfs.CheckName(name) == nil {
			t.Errorf("%q is accepted", name)
		}
	}
	for _, name := range []string{"...", ".hidden", `100% <b> #1? "a\b" 🌨`, strings.Repeat("x", 255)} {
		if err := unixfs.CheckName(name); err != nil {
			t.Errorf("CheckName(%q) = %v, want nil", name, err)
		}
	}
}
