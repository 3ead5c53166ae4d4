package pinset

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cbor"
)

// percent is an option that allows only some values of its type.
type percent uint8

func (p percent) Validate() error {
	if p > 100 {
		return Invalid("%d: want at most 100", p)
	}
	return nil
}

// laterPin is the stored value of a pin in a version that has added an option of type F.
type laterPin[F any] struct {
	Name   string `cbor:"name" json:"name"`
	Option F      `cbor:"later,omitzero" json:"later,omitzero"`
}

// pinsWithAnyOption returns stored values that version 1 accepts.
func pinsWithAnyOption(t *testing.T) (values [][]byte) {
	t.Helper()
	var deepest any = 1
	for range 15 {
		deepest = []any{deepest}
	}

	for _, option := range []any{
		nil, false, true, 0, 7, 101, -1, uint64(1<<64 - 1), "", "text", []byte{}, []byte{1}, []any{}, []any{"a", nil}, []string{"a"},
		map[string]any{}, map[string]any{"have": 1, "newer": 2}, map[string]string{"cbor": "9Q=="}, deepest,
	} {
		value, err := cbor.Marshal(map[string]any{"name": "photos", "later": option})
		if err == nil {
			_, err = Check(Key(testCID(t, 1), ""), value)
		}
		if err != nil {
			t.Fatalf("later = %#v: %v", option, err)
		}
		values = append(values, value)
	}
	return append(values, []byte("\xa1\x64name\x66photos")) // this one has no option
}

// isAccepted decodes and encodes a value as Check does.
func isAccepted[F any](value []byte) bool {
	var p laterPin[F]
	extra, err := cbor.UnmarshalWithExtra(value, &p)
	if err != nil {
		return false
	}
	again, err := cbor.MarshalWithExtra(p, extra)
	return err == nil && bytes.Equal(again, value)
}

func TestPlainFieldRefusesWhatVersion1Accepts(t *testing.T) {
	for _, option := range []any{"text", false, nil} {
		value, _ := cbor.Marshal(map[string]any{"name": "photos", "later": option})
		if _, err := Check(Key(testCID(t, 1), ""), value); err != nil {
			t.Errorf("version 1 refuses later = %#v: %v", option, err)
		}
		if isAccepted[bool](value) {
			t.Errorf("a plain bool accepts later = %#v, so Lenient is not needed", option)
		}
		if !isAccepted[Lenient[bool]](value) {
			t.Errorf("a Lenient refuses later = %#v", option)
		}
	}
}

func TestLenientKeepsAnyValue(t *testing.T) {
	t.Run("bool", keepsAnyValue[bool])
	t.Run("number with a limit", keepsAnyValue[percent])
	t.Run("string", keepsAnyValue[string])
	t.Run("list", keepsAnyValue[[]string])
	t.Run("struct", keepsAnyValue[Kept])
	t.Run("map", keepsAnyValue[map[string]string])
}

func keepsAnyValue[T any](t *testing.T) {
	for _, value := range pinsWithAnyOption(t) {
		if !isAccepted[Lenient[T]](value) {
			t.Errorf("%x is refused", value)
		}

		var stored, imported laterPin[Lenient[T]]
		if err := cbor.Unmarshal(value, &stored); err != nil {
			t.Fatal(err)
		}
		line, err := json.Marshal(stored)
		if err == nil {
			err = json.Unmarshal(line, &imported)
		}
		if err != nil || !cmp.Equal(stored, imported) {
			t.Errorf("%x has changed on its way through the JSON %s: %v", value, line, err)
		}
	}
}

func TestLenientReadsOnlyValidValues(t *testing.T) {
	for _, c := range []struct {
		name, raw string
		want      percent
		json      string
	}{
		{"valid", "\x07", 7, `7`},
		{"out of range", "\x18\x65", 0, `{"cbor":"GGU="}`},
		{"another type", "\xf5", 0, `{"cbor":"9Q=="}`},
		{"missing", "", 0, `0`},
	} {
		l := Lenient[percent]{c.raw}
		if got := l.Get(); got != c.want {
			t.Errorf("%s: Get = %d, want %d", c.name, got, c.want)
		}
		if text, err := json.Marshal(l); err != nil || string(text) != c.json {
			t.Errorf("%s: JSON = %s, %v; want %s", c.name, text, err, c.json)
		}
	}
}

func TestLenientRefusesInvalidValuesFromUsers(t *testing.T) {
	tooDeep, _ := json.Marshal(lenientBytes{[]byte(strings.Repeat("\x81", 16) + "\x01")})
	for name, text := range map[string]string{
		"out of range": `101`, "another type": `"text"`, "not canonical": `{"cbor":"GAE="}`, "too deep": string(tooDeep),
	} {
		var l Lenient[percent]
		if err := json.Unmarshal([]byte(text), &l); err == nil {
			t.Errorf("%s: %s is accepted", name, text)
		}
	}
}

func TestLenientLeavesOutTheDefault(t *testing.T) {
	if l := LenientOf([]string{}); l != (Lenient[[]string]{}) {
		t.Errorf("an empty list is stored as %x", l.raw)
	}
	if l := LenientOf(false); l != (Lenient[bool]{}) {
		t.Errorf("false is stored as %x", l.raw)
	}
}
