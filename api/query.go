package api

import (
	"encoding"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// option is a field of a pin that a query parameter can set, because it has a query tag.
type option struct {
	name  string // name of the parameter; a name with "*" at the end stands for all parameters that set an element of a map
	index int    // index of the field in pinset.Pin
}

var options = func() (out []option) {
	t := reflect.TypeFor[pinset.Pin]()
	for i := range t.NumField() {
		if name := t.Field(i).Tag.Get("query"); name != "" {
			out = append(out, option{name, i})
		}
	}
	return out
}()

// PinParameters returns the names of the query parameters that SetOptions reads.
func PinParameters() []string {
	names := []string{"replication", "replication-min", "replication-max"}
	for _, o := range options {
		names = append(names, o.name)
	}
	return names
}

// SetOptions sets the options of a pin from query parameters. An empty value clears an
// option. If the query contains only one of replication-min and replication-max, the
// other one becomes 0, which stands for the cluster's default.
func SetOptions(p *pinset.Pin, q url.Values) error {
	if err := setReplication(&p.Replication, q); err != nil {
		return err
	}
	for _, o := range options {
		v := reflect.ValueOf(p).Elem().Field(o.index)
		if prefix, isMap := strings.CutSuffix(o.name, "*"); isMap {
			setMap(v, prefix, q)
		} else if q.Has(o.name) {
			v.SetZero()
			if err := parse(v, q.Get(o.name)); err != nil {
				return pinset.Invalid("query parameter %s: %q: %w", o.name, q.Get(o.name), err)
			}
		}
	}
	return nil
}

// CopyOptions gives p those options of another pin that are not zero, or whose parameters are in named.
func CopyOptions(p *pinset.Pin, from pinset.Pin, named []string) {
	switch hasMin, hasMax := slices.Contains(named, "replication-min"), slices.Contains(named, "replication-max"); {
	case hasMin && !hasMax:
		p.Replication = pinset.Replication{Min: from.Replication.Min}.Complete(p.Replication.Or(from.Replication))
	case hasMax && !hasMin:
		p.Replication = pinset.Replication{Max: from.Replication.Max}.Complete(p.Replication.Or(from.Replication))
	case slices.Contains(named, "replication") || !from.Replication.IsDefault():
		p.Replication = from.Replication
	}

	for _, o := range options {
		if v := reflect.ValueOf(from).Field(o.index); !v.IsZero() || slices.Contains(named, o.name) {
			reflect.ValueOf(p).Elem().Field(o.index).Set(v)
		}
	}
}

// ChangedOptions returns the names of the options in which two normalised pins differ.
func ChangedOptions(old, p pinset.Pin) []string {
	changed := []string{}
	if p.Replication != old.Replication {
		changed = append(changed, "replication")
	}
	for _, o := range options {
		if !reflect.DeepEqual(reflect.ValueOf(old).Field(o.index).Interface(), reflect.ValueOf(p).Field(o.index).Interface()) {
			changed = append(changed, strings.TrimSuffix(o.name, "-*"))
		}
	}
	return changed
}

// OptionText returns an option that ChangedOptions has named, as people would type it. It is "" if it is not set.
func OptionText(p pinset.Pin, name string) string {
	if name == "replication" && !p.Replication.IsDefault() {
		return p.Replication.String()
	}
	i := slices.IndexFunc(options, func(o option) bool { return strings.TrimSuffix(o.name, "-*") == name })
	if i < 0 {
		return ""
	}

	return format(reflect.ValueOf(&p).Elem().Field(options[i].index))
}

// format returns the text of a field.
func format(v reflect.Value) string {
	var words []string
	switch {
	case v.Kind() == reflect.Map:
		for key, value := range v.Seq2() {
			words = append(words, fmt.Sprint(key, "=", value))
		}
		slices.Sort(words)
	case v.Kind() == reflect.Slice:
		for _, value := range v.Seq2() {
			words = append(words, fmt.Sprint(value))
		}
	case v.IsZero():
	case v.Type() == reflect.TypeFor[time.Time]():
		return v.Interface().(time.Time).Format(time.RFC3339)
	default:
		return fmt.Sprint(v)
	}
	return strings.Join(words, ",")
}

func setReplication(r *pinset.Replication, q url.Values) error {
	var bounds [3]int
	for i, name := range []string{"replication", "replication-min", "replication-max"} {
		err := parse(reflect.ValueOf(&bounds[i]).Elem(), q.Get(name))
		if err == nil {
			err = pinset.Replication{Min: bounds[i], Max: bounds[i]}.Validate()
		}
		if err != nil {
			return pinset.Invalid("query parameter %s: %q: %w", name, q.Get(name), err)
		}
	}

	both, low, high := bounds[0], bounds[1], bounds[2]
	switch {
	case q.Get("replication") == "" && low == 0 && high == 0:
		return nil
	case q.Get("replication") == "":
		*r = pinset.Replication{Min: low, Max: high}
	case low == 0 && high == 0:
		*r = pinset.Replication{Min: both, Max: both}
	default:
		return pinset.Invalid("query parameter replication: it sets both bounds, so leave out replication-min and replication-max")
	}

	if low != 0 && high != 0 {
		return pinset.Wrap(pinset.KindInvalid, r.Validate(), "query parameters replication-min, replication-max")
	}
	return nil
}

// setMap fills a map field from the parameters with the given prefix, if there are any.
func setMap(v reflect.Value, prefix string, q url.Values) {
	all := map[string]string{}
	for name := range q {
		if key, ok := strings.CutPrefix(name, prefix); ok {
			all[key] = q.Get(name)
		}
	}
	if len(all) > 0 {
		v.Set(reflect.ValueOf(all))
	}
}

// parse stores the value of a query parameter in a field, unless the text is empty.
func parse(v reflect.Value, text string) error {
	if text == "" {
		return nil
	}
	if t, ok := v.Addr().Interface().(encoding.TextUnmarshaler); ok {
		err := t.UnmarshalText([]byte(text))
		switch t.(type) {
		case *time.Time:
			if err != nil {
				return pinset.Invalid("want a time as in 2027-01-31T12:00:00Z")
			}
		case *peer.ID:
			if err != nil {
				return pinset.Invalid("want peer IDs, separated by commas")
			}
		}
		return err
	}

	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
		return nil
	case reflect.Slice:
		parts := strings.Split(text, ",")
		out := reflect.MakeSlice(v.Type(), len(parts), len(parts))
		for i, part := range parts {
			if err := parse(out.Index(i), part); err != nil {
				return err
			}
		}
		v.Set(out)
		return nil
	}

	if json.Unmarshal([]byte(text), v.Addr().Interface()) != nil {
		if v.Kind() == reflect.Bool {
			return pinset.Invalid("want true or false")
		}
		return pinset.Invalid("want a whole number")
	}
	return nil
}

// ParsePast reads a time in the format of RFC 3339, or how long ago it was, such as 48h.
func ParsePast(text string, now time.Time) (time.Time, error) {
	if d, err := pinset.ParseDuration(text); err == nil && d > 0 {
		return now.Add(-d), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, pinset.Invalid("%q: want a time as in 2027-01-31T12:00:00Z, or how long ago, as in 2h", text)
	}
	return at, nil
}
