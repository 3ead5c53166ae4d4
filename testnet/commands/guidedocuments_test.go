//go:build secondtier

package commands

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../"

// notRun lists the beginnings of lines that no scene runs, with the reason.
var notRun = map[string]string{
	"go test ":                            "it runs this test",
	"go install ":                         "it only builds the program, as go test does",
	"pinfold service ":                    "it changes the services of this computer; the tests of package cli check the unit",
	"sudo ":                               "it changes the users and services of this computer",
	"sha256sum ":                          "it needs the files of a release",
	"docker ":                             "it needs Docker; a script in testdata/scripts runs what the container runs",
	"git pull":                            "it needs the Internet",
	"ssh ":                                "it needs a second computer",
	"mkdir -p ~/pinfold && rclone mount ": "it needs FUSE",

	"cluster as an IPFS node": "it is output",
}

// guidesNotRun are the guides whose commands TestGuides does not type. Most need several
// computers or a server.
var guidesNotRun = []string{
	"access-tokens", "audit-and-receipts", "backup", "cluster-of-servers", "configuration", "everything-else-is-gone",
	"go-client", "ipfs-cluster-clients", "leave-or-replace", "link-clusters", "members-and-roles", "move-from-ipfs-cluster",
	"plan-and-balance", "ports-and-routers", "public-mirror", "publish-the-state", "rescue-a-list", "reverse-proxy", "rules",
	"servers-of-others", "upgrade", "volunteer",
}

// documents returns the README and the guides whose commands are run.
func documents(t *testing.T) []string {
	guides, _ := filepath.Glob(root + "docs/guide/*.md") // the pattern is valid
	if len(guides) == 0 {
		t.Fatal("there are no guides in docs/guide")
	}

	all := []string{"README.md"}
	for _, guide := range guides {
		file := filepath.Base(guide)
		if !slices.Contains(guidesNotRun, strings.TrimSuffix(file, ".md")) {
			all = append(all, "docs/guide/"+file)
		}
	}
	return all
}

func read(t *testing.T, file string) string {
	text, err := os.ReadFile(root + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var (
	codeBlock = regexp.MustCompile("\n\n((?:    .*\n)+)|```(?:sh|bash|console)\n([^`]*)```")
	program   = regexp.MustCompile(`^([A-Z_]+=\S* )*[a-z./~][\w./-]*( |$)`)
	comment   = regexp.MustCompile(` +# .*`)
	continued = regexp.MustCompile(`\\\n *`)
)

// commandsIn returns the commands in the code blocks of a document, without comments. If a
// block begins with "$ ", its other lines are output. A block that does not begin with the
// name of a program is output, or part of a file.
func commandsIn(text string) (commands []string) {
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		block := strings.TrimSpace(continued.ReplaceAllString(m[1]+m[2], ""))
		if strings.HasPrefix(block, "(") { // a script, to be pasted in one piece
			commands = append(commands, block)
			continue
		}
		prompts := strings.HasPrefix(block, "$ ")
		if !prompts && !program.MatchString(strings.SplitN(block, "\n", 2)[0]) {
			continue
		}
		for line := range strings.Lines(block) {
			line, prompted := strings.CutPrefix(strings.TrimSpace(line), "$ ")
			if prompted == prompts && line != "" && line[0] != '#' {
				commands = append(commands, comment.ReplaceAllString(line, ""))
			}
		}
	}
	return commands
}

// exception returns the entry of notRun for a command, or "".
func exception(command string) string {
	for beginning := range notRun {
		if strings.HasPrefix(command, beginning) {
			return beginning
		}
	}
	return ""
}

func TestCommandsAreFound(t *testing.T) {
	const text = "Type:\n\n    pinfold a   # why\n    pinfold b \\\n        --c\n\nOr:\n\n    $ pinfold d\n    output\n\n    NAME  SIZE\n    a     1\n\n" +
		"- In a list:\n\n      ipfs e\n\n```sh\ncurl f\n```\n"
	if got, want := strings.Join(commandsIn(text), "; "), "pinfold a; pinfold b --c; pinfold d; ipfs e; curl f"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
