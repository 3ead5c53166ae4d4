package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon/config"
)

// walk calls visit for every command.
func walk(commands []*cli.Command, prefix []string, visit func(path []string, c *cli.Command)) {
	for _, c := range commands {
		path := append(append([]string{}, prefix...), c.Name)
		visit(path, c)
		walk(c.Subcommands, path, visit)
	}
}

func TestHelpOfEveryCommand(t *testing.T) {
	walk(app(Streams{}).Commands, nil, func(path []string, c *cli.Command) {
		name := strings.Join(path, " ")
		if c.Usage == "" || strings.HasSuffix(c.Usage, ".") || c.Usage != strings.TrimSpace(c.Usage) {
			t.Errorf("%s: usage %q: want one phrase without a full stop", name, c.Usage)
		}

		for _, f := range c.Flags {
			doc, ok := f.(cli.DocGenerationFlag)
			if !ok || doc.GetUsage() == "" {
				t.Errorf("%s: flag %v has no usage", name, f.Names())
			}
		}

		var out, errs bytes.Buffer
		args := append(append([]string{"pinfold"}, path...), "--help")
		if code := Run(context.Background(), args, Streams{Out: &out, Err: &errs}); code != 0 {
			t.Errorf("%s --help: exit code %d: %s", name, code, errs.String())
		}

		checkHelp(t, name, out.String())
		var other bytes.Buffer
		Run(t.Context(), append([]string{"pinfold", "help"}, path...), Streams{Out: &other, Err: &other})
		if other.String() != out.String() && name != "help" {
			t.Errorf("help %s differs from %[1]s --help:\n%s\n%s", name, &other, &out)
		}
	})
}

func TestHelpFitsOnOneScreen(t *testing.T) {
	for _, args := range []string{"", "--help", "-h", "help"} {
		var out bytes.Buffer
		code := Run(t.Context(), strings.Fields("pinfold "+args), Streams{Out: &out, Err: &out})
		checkHelp(t, "pinfold", out.String())
		const most = 22 // of 24 lines, the command and the next prompt take one each
		if n := strings.Count(out.String(), "\n"); code != 0 || n > most || !strings.Contains(out.String(), "pinfold help --all") {
			t.Errorf("pinfold %s: exit code %d, and %d lines:\n%s", args, code, n, &out)
		}
	}
}

func TestHelpListsAllCommands(t *testing.T) {
	var out bytes.Buffer
	a := app(Streams{Out: &out})
	if code := Run(t.Context(), []string{"pinfold", "help", "--all"}, Streams{Out: &out, Err: &out}); code != 0 {
		t.Errorf("exit code %d", code)
	}
	checkHelp(t, "pinfold", out.String())
	for _, c := range a.Commands {
		if !strings.Contains(out.String(), "\n  "+c.Name+" ") {
			t.Errorf("pinfold help --all does not list %s:\n%s", c.Name, &out)
		}
	}
}

// checkHelp fails the test if a help text is too wide for the terminal, or shows useless
// default values.
func checkHelp(t *testing.T, name, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if n := utf8.RuneCountInString(line); n > width || line != strings.TrimRight(line, " ") {
			t.Errorf("%s --help: a line with %d columns or with spaces at its end: %q", name, n, line)
		}
		if strings.Contains(line, "(default: false)") || strings.Count(line, "(default:") > 1 {
			t.Errorf("%s --help: the default value is off or shown twice: %s", name, line)
		}
	}
}

func TestVersionFlag(t *testing.T) {
	var out bytes.Buffer
	if code := Run(t.Context(), []string{"pinfold", "--version"}, Streams{Out: &out, Err: &out}); code != 0 || !strings.Contains(out.String(), Version) {
		t.Errorf("exit code %d: %s", code, &out)
	}
}

// In the table, NONE stands for a path that does not exist.
func TestMistakesAreExplained(t *testing.T) {
	_, missing := os.Stat("help")
	statHelp, _, _ := strings.Cut(missing.Error(), ":") // "stat help", but Windows names another call

	for _, tc := range []struct {
		args string
		code int
		want []string
	}{
		{"bogus", 2, []string{`unknown command "bogus"`, "pinfold help --all"}},
		{"stauts", 2, []string{`unknown command "stauts"`, "hint: pinfold status"}},
		{"pin ad", 2, []string{`unknown command "pin ad"`, "hint: pinfold pin add"}},
		{"pin add", 2, []string{"wrong number of arguments (0)", "usage: pinfold pin add CID"}},
		{"pin add --no-such-flag x", 2, []string{"no-such-flag", "pinfold pin add --help"}},
		{"--dir NONE status", 7, []string{"pinfold is not running in NONE", "pinfold --dir NONE up"}},
		{"add NONE", 3, []string{"NONE"}},
		{"--dir NONE add help", 3, []string{statHelp}}, // "help" is the name of a file here, not the help command of urfave/cli
		{"--dir NONE drain h", 7, []string{"pinfold --dir NONE up"}},
		{"add .", 2, []string{"is a directory", "pinfold add -r ."}},
		{"--dir NONE join hello", 2, []string{"invite", "whole long line"}},
		{"--dir NONE join hello --give 5XB", 2, []string{`setting give: size "5XB"`, "500GB"}},
		{"testnet --peers 0", 2, []string{"0 members", "1 to 50"}},
		{"testnet bogus", 2, []string{"testnet bogus"}},
		{"up --set give", 2, []string{"KEY=VALUE"}},
		{"--dir NONE up --set netwrok.mdns=false", 2, []string{`unknown key \"netwrok.mdns\"`, "did you mean network.mdns?"}},
		{"--dir NONE up extra", 2, []string{"pinfold up extra", "takes no arguments"}},
		{"--dir NONE invite bob", 2, []string{"takes no arguments"}},
		{"status explain", 2, []string{"usage: pinfold status explain CID"}},
		{"plan leave:alice", 2, []string{"takes no arguments"}},
		{"state import NONE", 3, []string{"NONE"}},
		{"state import .", 2, []string{". is a directory"}},
		{"audit verify NONE", 3, []string{"NONE"}},
		{"audit verify .", 2, []string{". is a directory"}},
		{"--dir NONE plan balance", 7, []string{"pinfold --dir NONE up"}},
		{"mirror add alice bob", 2, []string{"wrong number of arguments (2)", "usage: pinfold mirror add [NAME]"}},
		{"mirror lst", 2, []string{`unknown command "mirror lst"`, "hint: pinfold mirror --help"}},
		{"queue pause tomorrow", 2, []string{`"tomorrow"`, "2h"}},
		{"config set give much", 2, []string{`"much"`}},
		{"config set", 2, []string{"usage: pinfold config set KEY=VALUE"}},
		{"config set replication 3", 2, []string{"hint: pinfold policy set replication=3"}},
		{"config get grace", 2, []string{"hint: pinfold policy show"}},
		{"config unset grace", 2, []string{"hint: pinfold policy set grace=VALUE"}},
		{"policy set give=1TB", 2, []string{"hint: pinfold config set give=1TB"}},
		{"add --wait pinned:0 NONE", 2, []string{"pinned:N"}},
		{"add --wait -n NONE", 2, []string{"adds nothing"}},
		{"add --replication-min x NONE", 2, []string{"want a whole number"}},
		{"init --regoin fr", 2, []string{"unknown flag --regoin", "did you mean --region?"}},
		{"status --jsno", 2, []string{"unknown flag --jsno", "did you mean --json?"}},
		{"pin add --name", 2, []string{"flag needs an argument: --name"}},
		{"pin ls -z", 2, []string{"unknown flag -z", "pinfold pin ls --help"}},
		{"policy set grace", 2, []string{"KEY=VALUE"}},
		{"peers role bob", 2, []string{"wrong number of arguments (1)", "NAME ROLE"}},
		{"pin remove CID", 2, []string{`unknown command "pin remove"`, "hint: pinfold pin rm"}},
		{"undrain", 2, []string{"hint: pinfold drain --stop"}}, // the most similar command does the opposite
		{"unpin CID", 2, []string{`unknown command "unpin"`, "hint: pinfold pin rm"}},
		{"rm a;b --force --dir NONE", 2, []string{`hint: pinfold --dir NONE pin rm "a;b" --force`}},
		{"rm -rf photos", 2, []string{"hint: pinfold pin rm --help"}},
		{"restore --since 1h photos", 2, []string{"hint: pinfold pin restore --since 1h photos"}},
		{"peers evcit bob", 2, []string{`unknown command "peers evcit"`, "hint: pinfold peers evict"}},
		{"--dir NONE status -- explain", 7, []string{"pinfold --dir NONE up"}},
		{"members", 2, []string{"hint: pinfold peers"}},
		{"pni ls", 2, []string{`"pni"`, "hint: pinfold pin"}},
		{"pin add bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi --expire-in soon", 2, []string{`invalid value "soon" for flag --expire-in`, "pinfold pin add --help"}},
		{"testnet --peers x", 2, []string{`invalid value "x" for flag --peers`}},
		{"--dir NONE audit --since 7d", 7, []string{"pinfold --dir NONE up"}},
		{"--dir NONE queue pause 3d", 7, []string{"pinfold --dir NONE up"}},
		{"audit --since 7", 2, []string{"--since", "12h or 7d"}},
		{"help bogus", 2, []string{"bogus", "pinfold help --all"}},
	} {
		paths := strings.NewReplacer("NONE", filepath.Join(t.TempDir(), "none"))
		args := []string{"pinfold"}
		for arg := range strings.FieldsSeq(tc.args) {
			args = append(args, paths.Replace(arg))
		}

		var out, errs bytes.Buffer
		code := Run(context.Background(), args, Streams{Out: &out, Err: &errs})
		if code != tc.code {
			t.Errorf("%s: exit code %d, want %d: %s", tc.args, code, tc.code, errs.String())
		}
		for _, w := range tc.want {
			if !strings.Contains(errs.String(), paths.Replace(w)) {
				t.Errorf("%s: standard error lacks %q:\n%s", tc.args, w, errs.String())
			}
		}
	}
}

func TestNoKeyIsBothASettingAndPolicy(t *testing.T) {
	for _, s := range config.Settings() {
		if isPolicyKey(s.Key) {
			t.Errorf("`config set` and `policy set` would both refuse %s", s.Key)
		}
	}
}

func TestHintCanBePasted(t *testing.T) {
	for name, needsQuotes := range map[string]bool{"pinfold": false, ".pinfold": false, "my pinfold": true, "pinfold up": true} {
		dir := filepath.Join(t.TempDir(), name)
		var out bytes.Buffer
		Run(t.Context(), []string{"pinfold", "--dir", dir, "ls"}, Streams{Out: &out, Err: &out})

		if needsQuotes {
			dir = strconv.Quote(dir)
		}
		if want := ": pinfold --dir " + dir + " up\n"; !strings.HasSuffix(out.String(), want) {
			t.Errorf("the hint does not end in %q:\n%s", want, &out)
		}
	}
}
