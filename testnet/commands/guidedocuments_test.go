package commands

import (
	"os"
	"regexp"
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
	"age ":                                "it is another program, and asks for a passphrase",

	"strangers who know ":     "it is output",
	"cluster as an IPFS node": "it is output",
}

// documents returns the README and the guides in the section "Use pinfold" of docs/README.md.
func documents(t *testing.T) []string {
	_, section, _ := strings.Cut(read(t, "docs/README.md"), "\n## Use pinfold\n")
	section, _, _ = strings.Cut(section, "\n## ")
	all := []string{"README.md"}
	for _, m := range regexp.MustCompile(`\]\((guide/[^)#]+)`).FindAllStringSubmatch(section, -1) {
		all = append(all, "docs/"+m[1])
	}
	if len(all) == 1 {
		t.Fatal("docs/README.md lists no guides below the heading Use pinfold")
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
