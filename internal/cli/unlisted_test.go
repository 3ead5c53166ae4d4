package cli

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/unlisted"
)

func TestUnlistedItemsCanBeToldApart(t *testing.T) {
	items := []unlisted.Item{
		{CID: "QmA", Name: "photos", Size: 1000}, {CID: "QmB", Name: "photos", Size: 2000}, {CID: "QmC", Name: "Films", Size: 3000, Parts: 3, AllParts: 7},
	}
	var out strings.Builder
	printUnlisted(cli.NewContext(&cli.App{Writer: &out}, new(flag.FlagSet), nil), items)
	for _, want := range []string{"photos QmA", "photos QmB", "Films\n", "3 of 7 parts", "disks of other members"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in:\n%s", want, &out)
		}
	}

	if chosen, err := (unlisted.Selection{Items: []string{"photos"}}).ToDelete(items); err == nil {
		t.Errorf("an ambiguous name deletes %v", chosen)
	}
	chosen, err := unlisted.Selection{Items: []string{"QmB", "Films"}}.ToDelete(items)
	if question := deleteQuestion(chosen); err != nil || !strings.Contains(question, "2 items (up to 5 kB)") {
		t.Errorf("question = %q, %v; want it to name 2 items (up to 5 kB)", question, err)
	}
}

func TestRescueCountsWhatItHasSaved(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", "b", save.RecordName} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, 1000), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := describeSaved(dir); got != ": 2 files, 2 kB" {
		t.Errorf("describeSaved = %q, want %q", got, ": 2 files, 2 kB")
	}
}
