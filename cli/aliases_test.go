package cli

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestOldSpellingsWork(t *testing.T) {
	for old, want := range map[string]string{
		"give 2TB":                           "config set give 2TB",
		"set --schedule 22:00-07:00 --json":  "--json config set traffic.schedule 22:00-07:00",
		"set --region= --name -x":            "config set region  name -x",
		"pause 2h":                           "queue pause 2h",
		"--dir pause evict bob --force":      "--dir pause peers evict --force bob",
		"role role admin":                    "peers role role admin",
		"undrain bob --json":                 "--json drain --stop bob",
		"explain explain":                    "status explain explain",
		"secret rotate":                      "cluster secret rotate",
		"receipt CID":                        "audit receipt CID",
		"receipt --json verify FILE":         "--json audit verify FILE",
		"trash empty holiday -f":             "trash empty --yes holiday",
		"leave -now":                         "leave --force",
		"pin ls --status error":              "pin ls --filter error",
		"pin ls --status=error":              "pin ls --filter=error",
		"status --deficit":                   "status --filter=short",
		"add tree":                           "add tree",
		"pin ls --name --status":             "pin ls --name --status",
		"get -- --overwrite":                 "get -- --overwrite",
		"pin rm --force CID":                 "pin rm --force CID",
		"pin deleted Photos --overwrite=yes": "pin deleted --force=yes Photos",
	} {
		if got := strings.Join(reorderFlags(app(Streams{}), strings.Fields("pinfold "+old))[1:], " "); got != want {
			t.Errorf("%q becomes %q, want %q", old, got, want)
		}
	}
}

// The help, the completion and the manual list what exists, so they cannot list an old spelling.
func TestAliasesLeadFromNothingToSomething(t *testing.T) {
	for old, present := range aliases {
		if word := unknownWord(strings.Fields(present)); word != "" {
			t.Errorf("%s: there is no %s", present, word)
		}
		command, words := &cli.Command{Subcommands: app(Streams{}).Commands}, strings.Fields(old)
		last := words[len(words)-1]
		for _, word := range words[:len(words)-1] {
			command = findCommand(command.Subcommands, word)
		}
		if findCommand(command.Subcommands, last) != nil || findFlag(command.Flags, last) != nil {
			t.Errorf("%s still exists", old)
		}
	}
}

func TestHelpOfOldCommandShowsPresentOne(t *testing.T) {
	for args, want := range map[string]string{
		"help evict": "peers evict", "evict --help": "peers evict",
		"help give": "config set", "give --help": "config set", "help undrain": "drain", "help receipt verify": "audit verify",
	} {
		var out bytes.Buffer
		Run(t.Context(), strings.Fields("pinfold "+args), Streams{Out: &out, Err: &out})
		if !strings.HasPrefix(out.String(), "pinfold "+want+" - ") {
			t.Errorf("pinfold %s prints:\n%s", args, &out)
		}
	}
}

// TestNothingShowsOldSpellings reads the code with its help texts and hints, the web page, the alert
// rules and the documents.
func TestNothingShowsOldSpellings(t *testing.T) {
	mention := oldSpellings()
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "dist", "node_modules", "testdata"}, d.Name()):
			return filepath.SkipDir
		case strings.HasSuffix(path, "_test.go"), !slices.Contains([]string{".go", ".md", ".html", ".js", ".json", ".yml", ".yaml", ".sh", ".service"}, filepath.Ext(path)):
			return nil
		}

		text, err := os.ReadFile(path)
		for _, rest := range strings.Split(string(text), "pinfold")[1:] {
			if found := mention.FindString(rest); found != "" {
				t.Errorf("%s: pinfold%s is an old spelling", path, found)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// oldSpellings matches a text that follows the word "pinfold", if it begins with an old spelling.
func oldSpellings() *regexp.Regexp {
	var patterns []string
	for old := range aliases {
		patterns = append(patterns, strings.Replace(old, " -", "( [^`\n]*)? -", 1)) // arguments can come before an option
	}
	return regexp.MustCompile(`^( --(cluster|dir|api|token) \S+| --[a-z]+)*\s(` + strings.Join(patterns, "|") + `)([^\w-]|$)`)
}

func TestOneOptionSkipsQuestions(t *testing.T) {
	walk(app(Streams{}).Commands, nil, func(path []string, c *cli.Command) {
		for _, f := range c.Flags {
			name, usage := f.Names()[0], f.(cli.DocGenerationFlag).GetUsage()
			if strings.Contains(usage, "do not ask") && name != "yes" {
				t.Errorf("%s: --%s skips a question, so call it --yes", strings.Join(path, " "), name)
			}
		}
	})
}
