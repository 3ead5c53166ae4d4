package pinset

import (
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

func TestWhichPinsCountAsUploaded(t *testing.T) {
	first := cid.MustParse("QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn")
	second := cid.MustParse("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy")
	plain := Pin{CID: first}
	uploaded := plain.WithUploaded(true)
	added := plain.WithNotes(func(n *Notes) { n.From = "folder" })
	passedOn := uploaded
	passedOn.CID = second

	for name, row := range map[string]struct {
		pin  Pin
		want bool
	}{
		"a pin that does not say":                 {plain, false},
		"an upload":                               {uploaded, true},
		"a pin with only notes.from":              {added, true},
		"a version that names only its CID":       {added.ForCID(second), false},
		"a version that came with its data":       {added.ForCID(second).WithUploaded(true), true},
		"a record that an older member passed on": {passedOn, false},
		"an upload with other options":            {plain.InPlaceOf(uploaded), true},
		"a part of the data after all of it":      {added.WithUploaded(false).InPlaceOf(uploaded), true},
		"all of the data after its CID":           {uploaded.InPlaceOf(added.WithUploaded(false)), true},
	} {
		value, err := row.pin.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if p, err := Check(row.pin.Key(), value); err != nil || p.IsUploaded() != row.want {
			t.Errorf("%s: uploaded = %t, %v; want %t", name, p.IsUploaded(), err, row.want)
		}
	}
}

func TestOnlyTheImportedCIDIsPublic(t *testing.T) {
	plain := Pin{CID: cid.MustParse("QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn")}
	public := plain.AsPublic()
	next := cid.MustParse("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy")

	for name, row := range map[string]struct {
		pin  Pin
		want bool
	}{
		"a pin that does not say":       {plain, false},
		"a pin from a public list":      {public, true},
		"that pin with other options":   {plain.InPlaceOf(public), true},
		"that pin in place of an older": {public.InPlaceOf(plain), true},
		"its next version":              {public.ForCID(next), false},
	} {
		value, err := row.pin.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if p, err := Check(row.pin.Key(), value); err != nil || p.IsPublic() != row.want {
			t.Errorf("%s: public = %t, %v; want %t", name, p.IsPublic(), err, row.want)
		}
	}
}

// Members of version 1 accept any value in the field, so this version must do that, too.
func TestUploadFieldCanHaveAnyValue(t *testing.T) {
	key := Key(cid.MustParse("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy"), "")
	for _, odd := range []any{nil, true, false, 0, "", []byte{}, []any{}, map[string]any{}, []any{1, 2}} {
		value, _ := cbor.Marshal(map[string]any{"upload": odd})
		if p, err := Check(key, value); err != nil || p.IsUploaded() {
			t.Errorf("%#v: uploaded = %t, %v; want a valid pin that is not uploaded", odd, p.IsUploaded(), err)
		}
	}
}
