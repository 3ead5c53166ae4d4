package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/BurntSushi/toml"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

// Load applies the configuration file and the changes to cfg.
func Load(path string, cfg Config, changes ...map[string]string) (Config, error) {
	file, err := ReadFile(path)
	if err != nil {
		return cfg, err
	}
	if err := cfg.Apply(file); err != nil {
		return cfg, pinset.Wrap(pinset.KindInvalid, err, "read %s", path)
	}

	for _, c := range changes {
		if err := cfg.Apply(c); err != nil {
			return cfg, err
		}
	}
	return cfg, cfg.Validate()
}

// Describe lists all settings with their values in cfg. It says whether a value comes from the file
// at path, from env, or from the defaults.
func Describe(path string, env map[string]string, cfg Config) ([]api.Setting, error) {
	file, err := ReadFile(path)
	if err != nil {
		return nil, err
	}

	var out []api.Setting
	for _, s := range Settings() {
		shown := api.Setting{Key: s.Key, Value: s.Text(&cfg), Source: "default", Doc: s.doc, Env: EnvName(s.Key)}
		if _, ok := file[s.Key]; ok {
			shown.Source = "file"
		}
		if _, ok := env[s.Key]; ok {
			shown.Source = "environment"
		}
		if s.Has("secret") && shown.Value != "" {
			shown.Value = "(hidden)"
		}
		out = append(out, shown)
	}
	return out, nil
}

// ReadFile returns the values in a configuration file by key, as a user would type them. It
// returns nil if the file does not exist. It can leave out the command; see CommandKey.
func ReadFile(path string) (map[string]string, error) {
	values, err := readAll(path)
	if isUntrusted(path) {
		delete(values, CommandKey)
	}
	return values, err
}

func readAll(path string) (map[string]string, error) {
	raw := map[string]any{}
	saved, err := os.ReadFile(path)
	text := textfile.Decode(saved)
	if err == nil {
		_, err = toml.Decode(strings.ToValidUTF8(text, "\uFFFD"), &raw) // TOML would refuse even a comment in another encoding
	}
	if err != nil {
		if os.IsNotExist(err) {
			return nil, nil
		}
		if bad, ok := errors.AsType[toml.ParseError](err); ok && isSecret(bad.LastKey) { // the error would quote it
			return nil, pinset.Invalid("read %s: line %d: want the secret in quotes", path, bad.Position.Line)
		}
		return nil, pinset.Invalid("read %s: %w", path, err).WithOpenHint("correct the file, or restore it from a backup")
	}
	if !utf8.ValidString(text) && strings.Contains(fmt.Sprint(raw), "\uFFFD") {
		return nil, pinset.Invalid("read %s: a setting is not text in UTF-8", path).WithOpenHint("save the file as UTF-8")
	}

	delete(raw, "version") // existing files can have this key, which has no effect
	out := map[string]string{}
	err = flatten(path, "", raw, out)
	if out["ipfs.node"] == "auto" { // leaves the choice to pinfold, like a missing key
		delete(out, "ipfs.node")
	}
	return AsTyped(out), err
}

func flatten(path, prefix string, in map[string]any, out map[string]string) error {
	for k, v := range in {
		key := prefix + k
		switch v := v.(type) {
		case map[string]any:
			if err := flatten(path, key+".", v, out); err != nil {
				return err
			}
		case string:
			out[key] = v
		case bool, int64:
			out[key] = fmt.Sprint(v)
		case []any:
			words := make([]string, len(v))
			for i, e := range v {
				s, ok := e.(string)
				if !ok {
					return pinset.Invalid("%s: %s: want a list of strings", path, key)
				}
				words[i] = s
			}
			out[key] = strings.Join(words, ",")
		default:
			return pinset.Invalid("%s: %s: want a string, number, list or true/false, not %T", path, key, v)
		}
	}
	return nil
}

// ErrReadOnly means that pinfold may not change the configuration file.
var ErrReadOnly = errors.New("the file is read-only")

// Save writes the settings in which cfg differs from the file and the defaults, and leaves the
// rest of the file as it is. It also removes what the user has unset. A name or port that the user has
// set is written even if it is the default, so that pinfold does not choose another one.
func Save(path string, defaults, cfg Config, asked api.ConfigChange) error {
	text, err := Edit(path, defaults, cfg, asked)
	if err != nil || text == nil {
		return err
	}
	return WriteFile(path, text)
}

// Edit returns the text that Save would write, or nil if the file needs no change.
func Edit(path string, defaults, cfg Config, asked api.ConfigChange) ([]byte, error) {
	file, err := ReadFile(path)
	if err != nil {
		return nil, err
	}

	old := defaults
	if err := old.Apply(file); err != nil {
		return nil, err
	}

	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		raw = []byte("# pinfold's configuration. `pinfold config show` prints every key.")
		err = nil
	}
	if err != nil {
		return nil, err
	}

	clean := strings.ReplaceAll(textfile.Decode(raw), "\r\n", "\n")
	original := strings.Split(strings.TrimRight(clean, "\n"), "\n")
	lines := slices.Clone(original)
	for _, s := range Settings() {
		_, saved := file[s.Key]
		saved = saved || s.Key == CommandKey && IgnoresCommand(path)
		if saved && slices.Contains(asked.Unset, s.Key) {
			lines = s.remove(lines)
			continue
		}
		value, err := s.toml(&cfg)
		if err != nil {
			return nil, fmt.Errorf("write setting %s: %w", s.Key, err)
		}
		before, err := s.toml(&old)
		_, isAsked := asked.Set[s.Key]
		belongsInFile := isAsked && (s.Key == "name" || IsListenSetting(s))
		if err != nil || before != value || belongsInFile && !saved {
			lines = s.replace(lines, value)
		}
	}
	if _, err := os.Lstat(path); err == nil && slices.Equal(lines, original) {
		return nil, nil
	}

	if isReadOnly(path) {
		return nil, readOnlyError(path)
	}
	text := strings.Join(lines, "\n") + "\n"
	if _, err := toml.Decode(strings.ToValidUTF8(text, "\uFFFD"), &map[string]any{}); err != nil { // for example, a section [ipfs] cannot be added if the file contains ipfs = 1
		return nil, pinset.Wrap(pinset.KindInvalid, err, "change %s", path)
	}
	return []byte(text), nil
}

// isReadOnly reports whether a file exists that is not meant to be written. WriteFile would not
// notice that, because it needs only the right to change the directory.
func isReadOnly(path string) bool {
	if _, err := os.Lstat(path); err != nil {
		return false
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o222 == 0 { // root could open it all the same
		return true
	}

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil && runtime.GOOS == "windows" {
		return errors.Is(err, os.ErrPermission) // otherwise, another program has locked it for now
	}
	return err != nil || f.Close() != nil
}

// WriteFile replaces the configuration file. If that is a symbolic link, it replaces the target.
func WriteFile(path string, text []byte) error {
	target, _ := filepath.EvalSymlinks(path) // a new file has none
	write := disk.WriteFile
	if IgnoresCommand(path) { // a new file would be private, and its command would run although nobody has checked it
		write = overwrite
	}

	err := write(cmp.Or(target, path), text)
	if errors.Is(err, disk.ErrInUse) {
		err = overwrite(path, text)
	}
	if errors.Is(err, syscall.EBUSY) { // the file is mounted by itself
		return readOnlyError(path)
	}
	return pinset.Wrap(pinset.KindUnavailable, err, "write %s", path)
}

// overwrite changes a file in place, which Windows allows while an editor has it open. It does not
// empty the file first, because an empty file is valid, and would reset all settings.
func overwrite(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = f.Write(text); err == nil {
		err = f.Truncate(int64(len(text)))
	}
	return errors.Join(err, f.Sync(), f.Close())
}

func readOnlyError(path string) error {
	return pinset.Errorf(pinset.KindConflict, "cannot change %s: %w", path, ErrReadOnly).
		WithHint("change the setting where this file comes from, and restart pinfold")
}

// tomlLine matches a line of TOML. The first group is the code, and the second the comment.
var tomlLine = regexp.MustCompile(`^((?:[^#"']|"(?:[^"\\]|\\.)*"|'[^']*')*)(#.*)?`)

// replace changes the setting in a file, or adds it at the end of its section.
func (s Setting) replace(lines []string, value string) []string {
	section := ""
	name := s.Key
	if before, after, ok := strings.Cut(s.Key, "."); ok {
		section = before + "."
		name = after
	}

	current := "" // the section that the loop has reached
	last := -1    // the line after which a new setting is added
	for i, line := range lines {
		code := strings.TrimSpace(tomlLine.FindStringSubmatch(line)[1])
		key, _, _ := strings.Cut(code, "=")
		if strings.HasPrefix(code, "[") {
			current = strings.Trim(code, "[] ") + "."
		} else if current+strings.TrimSpace(key) == s.Key {
			text := strings.TrimSpace(key) + " = " + value
			end := i
			for valid := false; !valid; end++ { // a list can have several lines
				text += strings.TrimSuffix(" "+tomlLine.FindStringSubmatch(lines[end])[2], " ")
				_, err := toml.Decode(strings.ToValidUTF8(strings.Join(lines[i:end+1], "\n"), "\uFFFD"), &map[string]any{})
				valid = err == nil
			}
			return slices.Concat(lines[:i], []string{text}, lines[end:])
		}
		if current == section && (code != "" || i == 0) {
			last = i
		}
	}

	added := []string{"# " + s.doc, name + " = " + value}
	if last < 0 && section != "" {
		return slices.Concat(lines, []string{"", "[" + strings.TrimSuffix(section, ".") + "]"}, added)
	}
	return slices.Insert(lines, last+1, added...)
}

// remove deletes the setting from a file, together with the comment that replace has written.
func (s Setting) remove(lines []string) []string {
	const marker = `"(unset)"`
	lines = s.replace(lines, marker) // now the setting is in the file, and has one line
	if i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, " = "+marker) }); i >= 0 {
		lines = slices.Delete(lines, i, i+1)
	}
	return slices.DeleteFunc(lines, func(line string) bool { return line == "# "+s.doc })
}
