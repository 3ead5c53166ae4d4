package web

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestAllPathsGetThePrefix finds links that would leave the session, or the path of a reverse proxy.
func TestAllPathsGetThePrefix(t *testing.T) {
	for _, rule := range []struct {
		files, find, allowed, advice string
	}{
		{"templates/*.html", `\s[\w-]+=["']?/`, pathAttribute.String() + `|\s(value|placeholder)=`, "use double quotes, and an attribute in pathAttribute"},
		{"static/[^i]*.js", "(prefix \\+ |0, -)?['\"`]/(web|add|data|pins|[a-z-]+['?])", `^(prefix|0, -)`, "write prefix + '/path'"},
		{"../fileview/static/*.css", `url\(["']?/`, `^$`, "use a relative URL"},
		{"*.go", `http\.Redirect\(.*`, `w, r, (prefix|link,)`, "call redirect"},
	} {
		names, _ := filepath.Glob(rule.files)
		if len(names) == 0 {
			t.Errorf("no files match %s", rule.files)
		}

		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			for _, found := range regexp.MustCompile(rule.find).FindAllString(string(text), -1) {
				if !strings.HasSuffix(name, "_test.go") && !regexp.MustCompile(rule.allowed).MatchString(found) {
					t.Errorf("%s: %s ignores the prefix: %s", name, found, rule.advice)
				}
			}
		}
	}
}
