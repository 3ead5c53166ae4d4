package folder

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

// IgnoreFile is the name of the files that list what to leave out. They work like .gitignore.
const IgnoreFile = ".pinfoldignore"

// rule is one line of an IgnoreFile.
type rule struct {
	dir     string // the folder of the file, with a slash at the end; "" for the root
	pattern *regexp.Regexp
	anyCase *regexp.Regexp // the pattern for a disk that ignores case
	include bool           // the line begins with !
	onlyDir bool           // the line ends with /
}

type rules []rule

// ignores returns the verdict of the last rule that matches an entry, or else the given one.
func (rs rules) ignores(e *entry, isDir, verdict bool) bool {
	for _, r := range rs {
		pattern := r.pattern
		if e.ignoresCase {
			pattern = r.anyCase
		}
		if (isDir || !r.onlyDir) && pattern.MatchString(norm.NFC.String(strings.TrimPrefix(e.path, r.dir))) {
			verdict = !r.include
		}
	}
	return verdict
}

// Ignore replaces Options.Ignore by patterns that leave out more. Call it before Open.
func (t *Tree) Ignore(patterns []string) (err error) {
	if t.flags, err = parseFlags(patterns); err != nil {
		return err
	}
	var ignored []*entry
	for e := range t.all() {
		if e != t.root && t.flags.ignores(e, e.info != nil && e.info.IsDir(), false) {
			ignored = append(ignored, e)
		}
	}
	t.drop(Ignored, ignored)
	return nil
}

func parseFlags(patterns []string) (rs rules, err error) {
	for _, line := range patterns {
		if rs, err = rs.add("", line); err != nil {
			return nil, pinset.Invalid("--ignore %q is not a valid pattern", line).WithHint("write it as in .gitignore, such as '*.tmp' or 'cache/'")
		}
	}
	return rs, nil
}

// otherLineEnd matches what ends a line where files were joined: the byte order mark of the next one, or CR.
// A CR before LF or a bracket is part of its line, because the icon of a folder on a Mac has one in its name.
var otherLineEnd = regexp.MustCompile(`\n?\x{feff}|\r+([^\r\n\]\x{feff}])`)

// readRules reads the IgnoreFile in a folder. dir is the path of that folder below the root.
func readRules(onDisk, dir string) (rs rules, err error) {
	file := filepath.Join(onDisk, IgnoreFile)
	if info, err := os.Stat(file); err == nil && !ModeOf(info).IsRegular() { // reading a pipe would wait
		return nil, fmt.Errorf("its %s is not a file", IgnoreFile)
	}

	text, err := readFile(file)
	if err != nil {
		return nil, fmt.Errorf("its %s: %s", IgnoreFile, causeOf(err))
	}
	if dir != "" {
		dir += "/"
	}

	lines := strings.Split(otherLineEnd.ReplaceAllString(textfile.Decode(text), "\n$1"), "\n")
	for i, line := range lines {
		isGarbled := strings.Contains(line, "\x00") || strings.ContainsRune(line, utf8.RuneError) && !utf8.Valid(text)
		lostItsEnd := i == len(lines)-1 && line != "" && text[len(text)-1] == '\n' // ASCII was appended to UTF-16
		if lostItsEnd || isGarbled && !strings.HasPrefix(line, "#") {
			return nil, fmt.Errorf("its %s: line %d is not text in UTF-8; save it as UTF-8", IgnoreFile, i+1)
		}
		rs, _ = rs.add(dir, strings.TrimSuffix(line, "\r")) // as in git, an invalid pattern matches nothing
	}
	return rs, nil
}

// add appends the rule in a line, if it has one.
func (rs rules) add(dir, line string) (rules, error) {
	for strings.HasSuffix(line, " ") && !strings.HasSuffix(line, `\ `) {
		line = line[:len(line)-1]
	}
	if line == "" || line[0] == '#' {
		return rs, nil
	}

	r := rule{dir: dir}
	line = norm.NFC.String(line)
	line, r.include = strings.CutPrefix(strings.ToValidUTF8(line, "\ufffd"), "!")
	line, r.onlyDir = strings.CutSuffix(line, "/")
	if !strings.Contains(line, "/") {
		line = "**/" + line
	}

	var err error
	if r.pattern, err = regexp.Compile("(?s)^" + translate(strings.TrimPrefix(line, "/")) + "$"); err != nil {
		return rs, err
	}
	if r.anyCase, err = regexp.Compile("(?i)" + r.pattern.String()); err != nil {
		return rs, err
	}
	return append(rs, r), nil
}

// token matches the smallest part of a pattern that has a meaning.
var token = regexp.MustCompile(`(?s)\\.|\[[!^]?\]?(?:\[:\w+:\]|\\.|[^\]])*\]|.`)

// translate returns the regular expression for a pattern.
func translate(pattern string) string {
	var out strings.Builder
	names := strings.Split(pattern, "/")
	for i, name := range names {
		switch isLast := i == len(names)-1; {
		case name == "**" && isLast:
			out.WriteString(".+")
		case name == "**":
			out.WriteString("(?:.*/)?")
		case isLast:
			out.WriteString(token.ReplaceAllStringFunc(name, translateToken))
		default:
			out.WriteString(token.ReplaceAllStringFunc(name, translateToken) + "/")
		}
	}
	return out.String()
}

func translateToken(t string) string {
	switch {
	case t == "*":
		return "[^/]*"
	case t == "?":
		return "[^/]"
	case strings.HasPrefix(t, "[!"), strings.HasPrefix(t, "[^"):
		return "[^" + strings.TrimSuffix(t[2:], "]") + "/]"
	case t[0] == '[':
		return t
	}
	return regexp.QuoteMeta(strings.TrimPrefix(t, `\`))
}
