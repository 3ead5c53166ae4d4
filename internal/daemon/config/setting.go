package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Setting describes a field of Config by its tags.
type Setting struct {
	Key, doc string
	options  string // options in the field's tag, separated by commas; see Config
	field    []int  // position of the field in Config, for reflect.Value.FieldByIndex
}

// Has reports whether the setting has an option, such as "live"; see Config.
func (s Setting) Has(option string) bool {
	return slices.Contains(strings.Split(s.options, ","), option)
}

// isSecret reports whether key names a setting whose value is never shown.
func isSecret(key string) bool {
	return slices.ContainsFunc(settings, func(s Setting) bool { return s.Key == key && s.Has("secret") })
}

// Settings returns all settings, in the order of the fields of Config.
func Settings() []Setting { return slices.Clone(settings) }

var settings = readSettings()

func readSettings() []Setting {
	var out []Setting
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Config]()) {
		if f.Tag.Get("key") != "" {
			out = append(out, Setting{f.Tag.Get("key"), f.Tag.Get("doc"), f.Tag.Get("options"), f.Index})
			continue
		}
		for _, g := range reflect.VisibleFields(f.Type) {
			out = append(out, Setting{g.Tag.Get("key"), g.Tag.Get("doc"), g.Tag.Get("options"), append(slices.Clone(f.Index), g.Index...)})
		}
	}
	return out
}

func (s Setting) value(c *Config) reflect.Value {
	return reflect.ValueOf(c).Elem().FieldByIndex(s.field)
}

// Copy gives the setting in one configuration its value in another.
func (s Setting) Copy(to, from *Config) { s.value(to).Set(s.value(from)) }

// Set parses a value that a user has typed, such as "500GB" or "1h", and stores it in the
// setting's field of the configuration.
func (s Setting) Set(c *Config, text string) (err error) {
	switch v := s.value(c).Addr().Interface().(type) {
	case *string:
		*v = text
		if s.Has("trimmed") {
			*v = strings.TrimSpace(text)
		}
		if s.Has("word") {
			*v = strings.Join(strings.Fields(text), "-")
		}
	case *[]string:
		*v = nil
		for w := range strings.SplitSeq(text, ",") {
			if w = strings.TrimSpace(w); w != "" {
				*v = append(*v, w)
			}
		}
		if s.Has("sorted") {
			slices.Sort(*v)
			*v = slices.Compact(*v)
		}
	case *bool:
		if *v, err = strconv.ParseBool(text); err != nil {
			return fmt.Errorf("%q: want true or false", text)
		}
	case *int:
		if *v, err = strconv.Atoi(text); err != nil {
			return fmt.Errorf("%q: want a whole number", text)
		}
	case *uint64:
		*v, err = pinset.ParseTypedSize(text)
	case *OptionalSize:
		v.Bytes, err = pinset.ParseTypedSize(text)
		v.IsSet = true
	case *time.Duration:
		if *v, err = pinset.ParseDuration(text); err != nil || *v < 0 {
			return fmt.Errorf("%q: want a time such as 30s, 15m, 12h or 7d", text)
		}
	}
	return err
}

// Text returns the setting's value in the form in which users type it, such as "500GB".
func (s Setting) Text(c *Config) string {
	switch v := s.value(c).Interface().(type) {
	case []string:
		return strings.Join(v, ",")
	case uint64:
		return pinset.FormatSize(v)
	case OptionalSize:
		if !v.IsSet {
			return ""
		}
		return pinset.FormatSize(v.Bytes)
	default:
		return fmt.Sprint(v)
	}
}

// Same reports whether the setting has the same value in two configurations.
func (s Setting) Same(a, b *Config) bool {
	first, _ := s.toml(a) // unlike text, this does not round sizes
	second, _ := s.toml(b)
	return first == second
}

// Diff returns the values that Apply needs to turn one configuration into another. It cannot unset a size.
func Diff(from, to Config) map[string]string {
	values := map[string]string{}
	for _, s := range settings {
		if !s.Same(&from, &to) {
			values[s.Key] = s.Exact(&to)
		}
	}
	return values
}

// Exact is like Text, but does not round a size.
func (s Setting) Exact(c *Config) string {
	if !s.isSize() {
		return s.Text(c)
	}
	text, _ := s.toml(c) // a number has no error
	return text
}

func (s Setting) isSize() bool {
	t := reflect.TypeFor[Config]().FieldByIndex(s.field).Type
	return t == reflect.TypeFor[uint64]() || t == reflect.TypeFor[OptionalSize]()
}

// AsTyped prepares the values of a file or of variables for Apply. There, a comma in a size
// separates thousands.
func AsTyped(values map[string]string) map[string]string {
	for _, s := range settings {
		if text, ok := values[s.Key]; ok && s.isSize() {
			values[s.Key] = strings.ReplaceAll(text, ",", "")
		}
	}
	return values
}

// toml returns the value as it is written in the file, or "" if it is not set.
func (s Setting) toml(c *Config) (string, error) {
	v := s.value(c).Interface()
	if list, ok := v.([]string); ok {
		v = append([]string{}, list...) // BurntSushi/toml v1.6.0 omits a nil list, and then the default would apply
	}
	if size, ok := v.(OptionalSize); ok {
		if !size.IsSet {
			return "", nil
		}
		v = size.Bytes
	}

	line, err := toml.Marshal(map[string]any{"x": v})
	return strings.TrimSpace(strings.ToValidUTF8(strings.TrimPrefix(string(line), "x = "), "\uFFFD")), err
}

// Apply stores values that a user has typed, by key. An unknown key or a value of the wrong
// type is an error of the kind Invalid.
func (c *Config) Apply(changes map[string]string) error {
	for _, s := range Settings() {
		if text, ok := changes[s.Key]; ok {
			if err := s.Set(c, text); err != nil {
				return pinset.Invalid("setting %s: %v", s.Key, err)
			}
		}
	}

	for key := range changes {
		if err := CheckKey(key); err != nil {
			return err
		}
	}
	return nil
}

// CheckKey returns an error that suggests a similar key, unless a setting has the given one.
func CheckKey(key string) error {
	var known []string
	for _, s := range Settings() {
		known = append(known, s.Key)
	}
	if slices.Contains(known, key) {
		return nil
	}
	return pinset.Invalid("unknown key %q", key).Suggest(key, known)
}

// This file is `pinfold config set` and `unset`. A running peer applies live settings at once.
// For the others it stops, and its program saves the change and starts it again. If that start
// fails, the program puts the old file back.

// Touched returns the settings that a change sets or unsets.
func Touched(change api.ConfigChange) []Setting {
	return slices.DeleteFunc(Settings(), func(s Setting) bool {
		_, isSet := change.Set[s.Key]
		return !isSet && !slices.Contains(change.Unset, s.Key)
	})
}
