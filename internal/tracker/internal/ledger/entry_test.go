package ledger

import (
	"reflect"
	"testing"

	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/pinset"
)

func TestEachFieldSurvivesEncoding(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[record]()) {
		var r record
		switch f := reflect.ValueOf(&r).Elem().FieldByIndex(field.Index); {
		case f.Kind() == reflect.Struct:
			continue
		case f.CanUint():
			f.SetUint(2)
		case f.CanInt():
			f.SetInt(2)
		case f.Kind() == reflect.String:
			f.SetString("text")
		default:
			f.SetBool(true)
		}

		want := r.Entry
		want.Retention = retention.Load(r.Stored)
		raw, err := encode(want)
		if err != nil {
			t.Fatal(err)
		}

		if got, err := decode(raw); got != want || err != nil {
			t.Errorf("got %+v (%v), want %+v", got, err, want)
		}
	}
}

func TestTruncatedEntryIsAnError(t *testing.T) {
	raw, err := encode(Entry{State: pinset.StatusPinned, Name: "name", Size: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for n := range raw {
		if e, err := decode(raw[:n]); err == nil {
			t.Errorf("%d of %d bytes were decoded as %+v", n, len(raw), e)
		}
	}
}
