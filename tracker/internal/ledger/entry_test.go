package ledger

import (
	"reflect"
	"testing"

	"github.com/pinfold/pinfold/internal/cbor"
	"github.com/pinfold/pinfold/pinset"
)

func TestEachFieldSurvivesEncoding(t *testing.T) {
	for i := range reflect.TypeFor[Entry]().NumField() {
		var want Entry
		switch f := reflect.ValueOf(&want).Elem().Field(i); {
		case f.CanUint():
			f.SetUint(2)
		case f.CanInt():
			f.SetInt(2)
		case f.Kind() == reflect.String:
			f.SetString("text")
		default:
			f.SetBool(true)
		}

		raw, err := cbor.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}

		var got Entry
		if err := cbor.Unmarshal(raw, &got); got != want || err != nil {
			t.Errorf("got %+v (%v), want %+v", got, err, want)
		}
	}
}

func TestTruncatedEntryIsAnError(t *testing.T) {
	raw, err := cbor.Marshal(Entry{State: pinset.StatusPinned, Name: "name", Size: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for n := range raw {
		var e Entry
		if err := cbor.Unmarshal(raw[:n], &e); err == nil {
			t.Errorf("%d of %d bytes were decoded as %+v", n, len(raw), e)
		}
	}
}
