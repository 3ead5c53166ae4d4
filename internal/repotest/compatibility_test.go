package repotest

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// Version 1 accepts anything in a field that it does not know. A later version that is stricter
// would refuse changes that other members have accepted, and never agree with them again.
func TestLaterFieldsNeverMakeAChangeInvalid(t *testing.T) {
	ids := identitytest.New(t, 1)
	key := pinset.Key(cid.MustParse("bafkqaaa"), "")
	record, err1 := cbor.Marshal(ids.Record(0))
	policy, err2 := identity.DefaultPolicy().Encode()
	if err1 != nil || err2 != nil {
		t.Fatalf("encode the record: %v; encode the policy: %v", err1, err2)
	}

	for _, c := range []struct {
		of       reflect.Type
		version1 string // never add to this list
		value    []byte
		check    func([]byte) error
	}{
		{reflect.TypeFor[pinset.Pin](), "name tags include by size salt rescued place item n seen origins gateway addr meta prio split raid scale parts manifest partset shard linked notes also res", []byte{0xa0},
			func(b []byte) error { _, err := pinset.Check(key, b); return err }},
		{reflect.TypeFor[identity.Policy](), "writers min max algo fill mass public admininvite isolated", policy,
			func(b []byte) error { _, err := identity.DecodePolicy(b); return err }},
		{reflect.TypeFor[identity.Record](), "peer name lent in region home tags mirrors state inc ipfs seq level replaces ipfsproof open ver", record,
			func(b []byte) error {
				sealed, err := identity.Seal(ids.Keys[0], "member", ids.Founding.ID(), b)
				if err == nil {
					_, err = identity.OpenRecord(ids.Founding.ID(), sealed)
				}
				return err
			}},
	} {
		names := []string{"unknown", "omitted", "public", "sharekeys"}
		for f := range c.of.Fields() {
			names = append(names, strings.Split(f.Tag.Get("cbor"), ",")[0])
		}

		for _, name := range strings.Fields(c.version1) {
			if !slices.Contains(names, name) {
				t.Errorf("%s has lost the field %q of version 1", c.of, name)
			}
		}

		for _, name := range names {
			if name == "" || name == "-" || slices.Contains(strings.Fields(c.version1), name) {
				continue
			}
			for _, anything := range []any{nil, false, 0, -1, uint64(1 << 63), "", "text", []byte{1}, []any{}, map[string]any{"a": 1}} {
				if err := c.check(withField(t, c.value, name, anything)); err != nil {
					t.Errorf("%s with %s = %#v: %v. Keep it among the unknown fields, as pinset/omitted.go does; see Versions in docs/protocol.md", c.of, name, anything, err)
				}
			}
		}
	}
}

func withField(t *testing.T, encoded []byte, name string, value any) []byte {
	t.Helper()
	var fields map[string]any
	if err := cbor.Unmarshal(encoded, &fields); err != nil {
		t.Fatal(err)
	}
	fields[name] = value
	out, err := cbor.Marshal(fields)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestChangedRecordKeepsLaterFields(t *testing.T) {
	type record struct {
		Name string `cbor:"name,omitempty"`
		pinset.UnknownFields
	}
	kind := pinset.RecordKind[record]("test")
	later := withField(t, []byte{0xa0}, "later", 7)
	r := kind.Decode(map[string][]byte{kind.Key("id"): withField(t, later, "name", "old")})["id"]
	r.Name = "new"
	if op, err := kind.Set("id", r); err != nil || !bytes.Equal(op.Value, withField(t, later, "name", "new")) {
		t.Errorf("record = %x, %v; want the new name and the later fields", op.Value, err)
	}
}
