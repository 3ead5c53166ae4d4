package lists_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/features/lists"
)

func TestSpreadsheetGivesItsNames(t *testing.T) {
	want := []string{"Hafen\nbei Nacht", "1984"}
	for _, title := range []string{"Titel", "Werk", "\"Name des\nWerks\""} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			input := strings.Join([]string{"Nr.;" + title + ";Künstler;CID", "1;\"Hafen\nbei Nacht\";Ada;$A", "2;1984;Ben;$B", ""}, end)
			var names []string
			for rec, err := range read(input, lists.Choice{}) {
				if err != nil {
					t.Fatalf("%q: %v", input, err)
				}
				for _, e := range rec.Entries {
					names = append(names, e.Name)
				}
			}
			if !slices.Equal(names, want) {
				t.Errorf("%q gives the names %q", input, names)
			}
		}
	}
}
