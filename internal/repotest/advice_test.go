package repotest

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// notAdvice lists, for each file, a piece of each text that may have a command or a backtick,
// because it is neither a finding nor a hint.
var notAdvice = map[string][]string{
	"internal/cluster/rights/steward.go":               {"obeys the new steward"},
	"crdtstate/internal/epoch/dir.go":                  {"pinfold state 1"},
	"internal/daemon/config/file.go":                   {"# pinfold's configuration"},
	"internal/daemon/node.go":                          {"what to do: "},
	"internal/features/privacy/keys.go":                {"Whoever has it can open"},
	"identity/invite.go":                               {"<>*_|"},
	"internal/storage/zipfile/zipfile.go":              {"keeps them where it can"},
	"internal/ipfsnode/gc.go":                          {"needed by a pin"},
	"pinset/todo.go":                                   {""},
	"internal/text/shell/shell.go":                     {"`"},
	"internal/tracker/internal/quota/quota.go":         {"are in the trash"},
	"internal/tracker/internal/reconciler/takeover.go": {"; see `"},
	"internal/frontend/web/advice.go":                  {"`"},
	"internal/frontend/web/members.go":                 {"\npinfold web"},
	"internal/frontend/web/session.go":                 {"pinfold web prefix"},
}

// actionKinds returns the values of the kinds of actions, by the names of their constants.
func actionKinds(t *testing.T) map[string]string {
	kinds := map[string]string{}
	for _, m := range regexp.MustCompile(`(Do\w+) +ActionKind = "(.*)"`).FindAllStringSubmatch(sourceText(t, "pinset/actions.go"), -1) {
		kinds[m[1]] = m[2]
	}
	if len(kinds) == 0 {
		t.Fatal("pinset/actions.go has no kinds of actions")
	}
	return kinds
}

func sourceText(t *testing.T, path string) string {
	all := sources(t)
	i := slices.IndexFunc(all, func(s source) bool { return s.path == path })
	if i < 0 {
		t.Fatalf("%s does not exist", path)
	}
	return string(all[i].text)
}

func TestEachKindOfActionHasARowForThePage(t *testing.T) {
	page := sourceText(t, "internal/frontend/web/advice.go")
	for name := range actionKinds(t) {
		if !strings.Contains(page, "\tpinset."+name+":") {
			t.Errorf("pageActions in internal/frontend/web/advice.go has no row for pinset.%s", name)
		}
	}
}

func TestCommandsInAdviceAreActions(t *testing.T) {
	var first []string
	for _, kind := range actionKinds(t) {
		first = append(first, strings.Fields(kind)[0])
	}
	command := regexp.MustCompile("`|\\bpinfold (" + strings.Join(first, "|") + `)\b|: pinfold [a-z]+( -|$)`)

	for _, s := range sources(t) {
		top, _, _ := strings.Cut(s.path, "/")
		forTests := s.test || strings.HasSuffix(s.dir, "test")
		if forTests || s.dir == "internal/cli" || s.dir == "internal/cli/background" || slices.Contains([]string{"packaging", "testnet"}, top) {
			continue
		}

		ast.Inspect(s.tree, func(n ast.Node) bool {
			lit, ok := n.(*ast.BasicLit)
			if !ok || lit.Kind != token.STRING {
				return !isTagOrLog(n)
			}

			text, _ := strconv.Unquote(lit.Value)
			isAllowed := slices.ContainsFunc(notAdvice[s.path], func(piece string) bool { return strings.Contains(text, piece) })
			if found := command.FindString(text); found != "" && !isAllowed {
				t.Errorf("%s:%d has %q in a text; pass an action to pinset.Advise or WithHint instead", s.path, s.line(lit.Pos()), found)
			}
			return false
		})
	}
}

// isTagOrLog reports whether a node is a field with its tag, or writes a warning to the log.
func isTagOrLog(n ast.Node) bool {
	if call, ok := n.(*ast.CallExpr); ok {
		method, ok := call.Fun.(*ast.SelectorExpr)
		return ok && method.Sel.Name == "Warn"
	}
	_, isField := n.(*ast.Field)
	return isField
}

// With takes a flag for a name, unless the kind declares it.
func TestFlagsOfActionsAreDeclared(t *testing.T) {
	kinds := sourceText(t, "pinset/actions.go")
	call := regexp.MustCompile(`(Do\w+)\.With\(((?:[^()]|\((?:[^()]|\([^()]*\))*\))*)\)`)
	flag := regexp.MustCompile(`"--?[a-z][\w-]*"`)

	for _, s := range sources(t) {
		if s.test {
			continue
		}
		for _, m := range call.FindAllStringSubmatch(string(s.text), -1) {
			_, row, _ := strings.Cut(kinds, m[1]+":")
			row, _, _ = strings.Cut(row, "\n")
			isFree := m[1] == "DoOtherProgram" || strings.HasPrefix(m[1], "DoWith")
			for _, name := range flag.FindAllString(m[2], -1) {
				if !isFree && !strings.Contains(row, name) {
					t.Errorf("%s passes %s to %s; add it to actionFlags in pinset/actions.go", s.path, name, m[1])
				}
			}
		}
	}
}

func TestNoCommandIsGluedToAVariable(t *testing.T) {
	glued := regexp.MustCompile(`(?:: |Hint\("|App, "|\x60)pinfold [a-z][a-z -]*[ =](?:%|" ?\+)|\.Program\(\) ?\+`)
	for _, s := range sources(t) {
		if s.test || !isIn(s.dir, "internal/cli", "internal/daemon") {
			continue
		}
		if found := glued.Find(s.text); found != nil {
			t.Errorf("%s has %q; build the command with ActionKind.With or Dir.Do", s.path, found)
		}
	}
}
