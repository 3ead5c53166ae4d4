package cli

import (
	"bytes"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// choices returns what the Tab key offers at the end of a line.
func choices(t *testing.T, line string) string {
	t.Helper()
	var out bytes.Buffer
	if code := Run(t.Context(), append([]string{"pinfold", completeRequest}, strings.Split(line, " ")...), Streams{Out: &out, Err: &out}); code != 0 {
		t.Fatalf("exit code %d: %s", code, &out)
	}
	var words []string
	for line := range strings.Lines(out.String()) {
		word, _, _ := strings.Cut(line, "\t")
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{
		"invi":               "invite",
		"help invi":          "invite",
		"completion ":        "bash zsh fish",
		"--dir pin invi":     "invite",
		"--dir=x pin ad":     "add",
		"pin --json ad":      "add",
		"up --gi":            "--give",
		"up --js":            "--json",
		"init --clu":         "--cluster",
		"add file --recursi": "--recursive",
		"--dir ":             "", // the shell offers files
		"add ":               "",
		"add -- --":          "",
		"bogus ":             "",
	} {
		if got := choices(t, line); got != want {
			t.Errorf("pinfold %s<Tab> offers %q, want %q", line, got, want)
		}
	}
}

func TestCommandsWithNamesExist(t *testing.T) {
	takesArguments := map[string]bool{}
	walk(app(Streams{}).Commands, nil, func(path []string, c *cli.Command) { takesArguments[strings.Join(path, " ")] = c.ArgsUsage != "" })
	for _, commands := range commandsByKind {
		for _, command := range commands {
			if !takesArguments[command] {
				t.Errorf("there is no command %q with arguments", command)
			}
		}
	}
}

func TestCompletionInBash(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("bash.exe is often only the launcher of WSL")
	}
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	var script bytes.Buffer
	if code := Run(t.Context(), []string{"pinfold", "completion", "bash"}, Streams{Out: &script, Err: &script}); code != 0 {
		t.Fatalf("exit code = %d, want 0: %s", code, &script)
	}

	script.WriteString(`pinfold() { printf '%s.\tdescription\n' "$@"; }
		COMP_LINE='pinfold --api=nas:9094 a\ b pin  rest' COMP_POINT=32; _pinfold; echo "${COMPREPLY[@]}"`)
	out, err := exec.Command("bash", "-c", script.String()).CombinedOutput()
	if want := "__complete. --api=nas:9094. a\\ b. pin. .\n"; err != nil || string(out) != want {
		t.Errorf("bash passes %q, want %q: %v", out, want, err)
	}
}

func TestManualHasEveryCommandAndOption(t *testing.T) {
	pages := ManPages()
	walk(app(Streams{}).Commands, nil, func(path []string, c *cli.Command) {
		if c.Hidden {
			return
		}
		name := "pinfold-" + path[0]
		want := []string{"pinfold " + strings.Join(path, " ")}
		for _, f := range c.VisibleFlags() {
			want = append(want, dashed(f.Names()[0]))
		}

		for _, text := range want {
			if !strings.Contains(pages[name+".1"], roff(text)) {
				t.Errorf("man %s lacks %q", name, text)
			}
		}

		if !strings.Contains(pages["pinfold.1"], roff(name+"(1)")) {
			t.Errorf("man pinfold does not list %s", name)
		}
	})
}
