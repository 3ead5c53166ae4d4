package history_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/history"
)

// Clients rely on the JSON in testdata, so each answer must read it and write it again unchanged.
func TestAnswersKeepTheirJSON(t *testing.T) {
	for name, answer := range map[string]any{"removed": &history.Removed{}, "merge": &history.Merge{}} {
		t.Run(name, func(t *testing.T) {
			want, err := os.ReadFile(filepath.Join("testdata", name+".json"))
			if err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(want, answer); err != nil {
				t.Fatal(err)
			}

			text, err := api.Marshal(answer)
			if err != nil {
				t.Fatal(err)
			}
			var got bytes.Buffer
			if err := json.Indent(&got, text, "", "  "); err != nil {
				t.Fatal(err)
			}

			if diff := cmp.Diff(string(want), got.String()+"\n"); diff != "" {
				t.Errorf("(-golden +got)\n%s", diff)
			}
		})
	}
}
