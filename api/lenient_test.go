package api

import (
	"reflect"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

func TestLenientOptionIsTypedLikeItsValue(t *testing.T) {
	for _, c := range []struct {
		text, invalid string
		want          any
	}{
		{"true", "perhaps", pinset.LenientOf(true)},
		{"7", "300", pinset.LenientOf(uint8(7))},
		{"red", "\xff", pinset.LenientOf("red")},
		{"a,b", "a,\xff", pinset.LenientOf([]string{"a", "b"})},
		{"bulk", "urgent", pinset.LenientOf(pinset.PriorityBulk)},
	} {
		field := reflect.New(reflect.TypeOf(c.want)).Elem()
		if err := parse(field, c.invalid); err == nil {
			t.Errorf("%T accepts %q", c.want, c.invalid)
		}
		if got := format(field); got != "" {
			t.Errorf("%T: text of a missing option = %q", c.want, got)
		}
		if err := parse(field, c.text); err != nil || field.Interface() != c.want {
			t.Errorf("parse(%q) = %v, %v; want %v", c.text, field, err, c.want)
		}
		if got := format(field); got != c.text {
			t.Errorf("text = %q, want %q", got, c.text)
		}
	}
}
