package privacy

import (
	"fmt"
	"strings"
	"testing"
)

func TestTopmostCoversNoOtherFile(t *testing.T) {
	for _, row := range []struct{ files, others, want string }{
		{"a x/b", "", `[""]`},
		{"Papers/a Papers/2026/b", "list", `["Papers"]`},
		{"x/a x/y/b x/y/c", "x/list", `["x/a" "x/y"]`},
		{"a", "a", `["a"]`}, // an older version has other content there
	} {
		if got := fmt.Sprintf("%q", topmost(strings.Fields(row.files), strings.Fields(row.others))); got != row.want {
			t.Errorf("%s beside %s: got %s, want %s", row.files, row.others, got, row.want)
		}
	}
}
