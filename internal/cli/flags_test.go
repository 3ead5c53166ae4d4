package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// triedElsewhere names the test for each flag that a script cannot try.
var triedElsewhere = map[string]string{
	// A gateway needs HTTPS and a public address.
	"pin add --from":      "TestRescueFromKubosGatewayGetsAllLivingFiles",
	"list add --from":     "TestRescueFromKubosGatewayGetsAllLivingFiles",
	"state import --from": "TestRescueFromKubosGatewayGetsAllLivingFiles",

	// Routers need root.
	"testnet --homes":   "TestTestnetBehindRouters",
	"testnet --nat":     "TestTestnetBehindRouters",
	"testnet move --in": "TestTestnetBehindRouters",

	// So do mounts.
	"add --mount":        "TestVaultIsTakenOnlyWithMount",
	"follow add --mount": "TestVaultIsTakenOnlyWithMount",

	// A service needs systemd.
	"service install --name":      "TestServiceUnderSystemd",
	"service install --give":      "TestServiceUnderSystemd",
	"service install --household": "TestServiceUnderSystemd",
	"service install --region":    "TestServiceUnderSystemd",
	"service install --tags":      "TestServiceUnderSystemd",
	"service install --kubo":      "TestServiceUnderSystemd",
	"service install --set":       "TestServiceUnderSystemd",
}

// TestEachFlagIsTried fails for a flag that no script of testnet/commands gives to the real program with success.
// A flag can pass all tests against a fake, and still always fail.
func TestEachFlagIsTried(t *testing.T) {
	a := app(Streams{})
	tried := map[string]bool{}
	for _, words := range succeedingCommands(t) {
		for _, flag := range flagsIn(a, words) {
			tried[flag] = true
		}
	}

	exists := map[string]bool{}
	check := func(path []string, c *cli.Command) {
		for _, f := range c.Flags {
			flag := flagOf(path, f)
			exists[flag] = true
			isTried := tried[flag] || triedElsewhere[flag] != ""
			if !isTried && f != cli.HelpFlag {
				t.Errorf("no script tries %s: add it to one of testnet/commands/testdata/scripts/flags*.txtar", flag)
			}
		}
	}
	check(nil, &cli.Command{Flags: a.Flags})
	walk(a.Commands, nil, check)

	tests := readAll(t, "../../testnet/*_test.go") + readAll(t, "../../testnet/*/*_test.go")
	for flag, test := range triedElsewhere {
		if !exists[flag] || tried[flag] {
			t.Errorf("remove %s from triedElsewhere", flag)
		}
		if !strings.Contains(tests, "\nfunc "+test+"(") {
			t.Errorf("triedElsewhere names %s for %s, but testnet has no such test", test, flag)
		}
	}
}

// readAll returns the text of all files that match a pattern. It leaves out the files inside a script.
func readAll(t *testing.T, pattern string) string {
	files, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}

	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		code, _, _ := strings.Cut(string(text), "\n-- ")
		all.WriteString(code + "\n")
	}
	return all.String()
}

// succeedingCommands returns the arguments of each command in the scripts that must succeed, or print a certain text.
func succeedingCommands(t *testing.T) (all [][]string) {
	scripts := readAll(t, "../../testnet/commands/testdata/scripts/*.txtar")

	// A command runs in sh if a script reads its output before it ends.
	scripts = regexp.MustCompile(`sh -c 'exec (pinfold .*)'`).ReplaceAllString(scripts, "$1")
	scripts = regexp.MustCompile(`'[^'\n]*'`).ReplaceAllString(scripts, "TEXT")

	command := regexp.MustCompile(`(?m)^(?:\[\S+\] )*(?:exit 0|exec pinfold|until \S+) ([^#\n]*)`)
	for _, m := range command.FindAllStringSubmatch(scripts, -1) {
		all = append(all, strings.Fields(m[1]))
	}
	return all
}

// flagsIn returns the flags of a command line, as flagOf writes them.
func flagsIn(a *cli.App, words []string) (flags []string) {
	command := &cli.Command{Subcommands: a.Commands}
	var path []string
	for _, word := range words {
		if sub := findCommand(command.Subcommands, word); sub != nil {
			command = sub
			path = append(path, sub.Name)
		}
		if !strings.HasPrefix(word, "-") {
			continue
		}

		name, _, _ := strings.Cut(word, "=")
		if f := findFlag(command.Flags, name); f != nil {
			flags = append(flags, flagOf(path, f))
		} else if f := findFlag(a.Flags, name); f != nil {
			flags = append(flags, flagOf(nil, f))
		}
	}
	return flags
}

// flagOf returns a text such as "pin add --name".
func flagOf(path []string, f cli.Flag) string {
	return strings.TrimSpace(strings.Join(path, " ") + " --" + f.Names()[0])
}
