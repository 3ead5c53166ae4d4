package repotest

import (
	"cmp"
	"go/ast"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// retiredWords are those for which docs/glossary.md has another one.
var retiredWords = []struct {
	word, instead string
	in            string // beginning of the paths to which this applies
}{
	{word: `\b(the|whole|your|a|this) collection\b|collection_`, instead: "cluster, or items"},
	{word: `network splits?\b|network is split|split the network`, instead: "network partition"},
	{word: `(split|coded) archive`, instead: "split item"},
	{word: `signed reports?\b`, instead: "status report, or audit report"},
	{word: `(a|the) published state`, instead: "published list"},
	{word: `(this|that|your|one|another|other|new) machines?\b`, instead: "computer"},
	{word: `different homes|homes? or region`, instead: "household"},
	{word: `members? (can |must )?takes? over`, instead: "become the steward, or get the copies"},
	{word: `\b(a|the|this) (peer|pin)\b|\bpinset\b`, instead: "computer or item", in: "internal/frontend/web/templates/"},
	{word: `\b(an?|each|every|all|no|only|new|removed|split|unnamed|list|list of) pins?\b`, instead: "item", in: "internal/cli/"},
	{word: `\b(a|each|every|list of) \*?pins?\b`, instead: "item", in: "README.md"},
	{word: `list [“*]Removed`, instead: "trash"},
}

func TestTextsHaveNoRetiredWords(t *testing.T) {
	texts := textsForUsers(t)
	for _, r := range retiredWords {
		word := regexp.MustCompile(`(?i)` + r.word)
		for path, text := range texts {
			if !strings.HasPrefix(path, r.in) {
				continue
			}
			if found := word.FindString(text); found != "" {
				t.Errorf("%s has %q; the word is: %s", path, found, r.instead)
			}
		}
	}
}

// oldWords are those that the program no longer says. Guides may use them to explain how it works.
var oldWords = []struct{ word, instead, except string }{
	{word: `\b(this|your|their|its) peer\b`, instead: "computer, or pinfold", except: `peer ID`},
	{word: ` pinsets?\b`, instead: "list of items", except: `pin is not part of the pinset`},
	{word: `\b(an|the|this|that|your|new|other) archives?\b`, instead: "cluster", except: `help this archive|(address|people|members) of the archive|the archive (decides|last heard)`},
}

// helpForOperators matches the files that describe commands, settings, metrics and the API.
var helpForOperators = regexp.MustCompile(`^internal/cli/|/(config/config|metrics|endpoints)\.go$`)

func TestViewsHaveOneVocabulary(t *testing.T) {
	texts := textsForUsers(t)
	for _, old := range oldWords {
		word := regexp.MustCompile(`(?i)` + old.word)
		allowed := regexp.MustCompile(`(?i)` + cmp.Or(old.except, `^$`))
		for path, text := range texts {
			isGuide := strings.HasSuffix(path, ".md")
			helpsArchive := old.instead == "cluster" && (strings.Contains(path, "/volunteer/") || strings.Contains(path, "/listname/"))
			isHelp := old.instead == "list of items" && helpForOperators.MatchString(path)
			if isGuide || isHelp || helpsArchive || !word.MatchString(text) {
				continue
			}
			if found := word.FindString(allowed.ReplaceAllString(text, "")); found != "" {
				t.Errorf("%s has %q; the word is: %s", path, found, old.instead)
			}
		}
	}
}

func TestCommandsCountItems(t *testing.T) {
	countsPins := regexp.MustCompile(`\b(count|amount)\([^"]*, "pin"`)
	for _, s := range sources(t) {
		if s.dir != "internal/cli" || s.test || s.path == "internal/cli/takeover.go" { // that file counts the pins of ipfs-cluster
			continue
		}

		text, err := os.ReadFile(s.path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if countsPins.MatchString(line) && !strings.Contains(line, "on the IPFS node") {
				t.Errorf("%s counts pins; the word is item: %s", s.path, line)
			}
		}
	}
}

// textsForUsers returns the guides, the templates of the page and the strings of the program, by their path.
func textsForUsers(t *testing.T) map[string]string {
	texts := map[string]string{}
	for _, s := range sources(t) {
		if !s.test && !strings.HasSuffix(s.dir, "test") {
			texts[s.path] = stringsIn(s.tree)
		}
	}

	for _, pattern := range []string{"README.md", "SECURITY.md", "docs/README.md", "docs/glossary.md", "docs/goals.md", "docs/guide/*.md", "docs/monitoring/*", "internal/frontend/web/templates/*"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			texts[filepath.ToSlash(file)] = strings.Join(strings.Fields(string(text)), " ")
		}
	}

	return texts
}

func stringsIn(file *ast.File) string {
	var all strings.Builder
	ast.Inspect(file, func(n ast.Node) bool {
		if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			all.WriteString(lit.Value)
		}
		return true
	})
	return all.String()
}
