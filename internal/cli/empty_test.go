package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestEmptyWordsAreRefused(t *testing.T) {
	t.Setenv("PINFOLD_PATH", t.TempDir())
	refuses := func(line ...[]string) {
		args := slices.Concat(line...)
		var out strings.Builder
		code := Run(t.Context(), append([]string{"pinfold"}, args...), Streams{In: strings.NewReader(""), Out: &out, Err: &out})
		saysWhy := strings.Contains(out.String(), "is empty") || strings.Contains(out.String(), `invalid value ""`)
		if code != 2 || !saysWhy {
			t.Errorf("%q exits with %d and prints %q, want a refusal of the empty word", args, code, out.String())
		}
	}

	// Only these commands set options that an empty value can clear.
	setters := []string{"add", "pin add", "pin update", "follow add", "list add", "up", "init", "join", "cluster new", "service install", "invite", "volunteer", "link join", "state import"}
	a := app(Streams{})
	walk(a.Commands, nil, func(path []string, cmd *cli.Command) {
		if !runsAlone(cmd) {
			return
		}
		refuses(path, []string{""})
		for _, f := range slices.Concat(cmd.Flags, a.Flags[:1]) {
			flag := "--" + f.Names()[0]
			switch f.(type) {
			case emptiable, emptiableList:
				if flag != "--owner" && !slices.Contains(setters, strings.Join(path, " ")) {
					t.Errorf("%v accepts an empty %s", path, flag)
				}
			case *cli.BoolFlag:
			default:
				refuses(path, []string{flag + "="})
			}
		}
	})
}
