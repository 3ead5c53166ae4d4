package cli

import (
	"strings"
	"testing"
)

func TestDoubleClickKeepsAnErrorOnTheScreen(t *testing.T) {
	t.Setenv("PINFOLD_PATH", t.TempDir())
	t.Setenv(clusterEnv, "missing")
	var out strings.Builder
	in := strings.NewReader("\n")
	if code := runDoubleClick(t.Context(), Streams{In: in, Out: &out, Err: &out}); code == 0 || in.Len() > 0 {
		t.Errorf("exit code %d, with %d keys unread:\n%s", code, in.Len(), &out)
	}
}
