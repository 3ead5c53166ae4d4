package httpapi

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/pinset"
)

// fill sets every exported field to a value that is not zero.
func fill(t *testing.T, v reflect.Value) {
	t.Helper()
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Now().Add(time.Hour).UTC().Truncate(time.Second)))
		return
	case pinset.Adders: // only stored, and never sent
		return
	case health.Finding: // the fields for the tracker are not sent
		v.Set(reflect.ValueOf(health.Finding{Code: "x", Severity: "x", Title: "x", Subject: "x", Count: 1, State: "x", InOverview: true}))
		return
	case pinset.Raid:
		v.SetUint(4<<8 | 2)
		return
	case *pinset.SplitStatus: // Thin, Each and Awaited are not sent
		a := &pinset.SplitStatus{Raid: 4<<8 | 2, Parts: 1, Complete: true, Bytes: 1, ByCopies: []uint64{1}, Unreachable: 1, Copies: 1, Short: 1, Online: 1}
		fill(t, reflect.ValueOf(&a.Members).Elem())
		a.Members[0].Awaited = false
		fill(t, reflect.ValueOf(&a.Whole).Elem())
		v.Set(reflect.ValueOf(a))
		return
	case *pinset.Remnant, *pinset.Notes, *overview.ListItem:
		v.Set(reflect.New(v.Type().Elem()))
		fill(t, v.Elem())
		return
	case *pinset.Resolution:
		v.Set(reflect.ValueOf(&pinset.Resolution{Folders: []string{"x"}, Target: "x", Reading: 1, Wrong: "x"}))
		return
	case *pinset.PathStatus: // Pins is not sent
		v.Set(reflect.ValueOf(&pinset.PathStatus{Target: "x", Size: 1, Wrong: "x"}))
		return
	case peer.ID:
		v.Set(reflect.ValueOf(testPeer("x")))
		return
	}

	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(t, v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(t, v.Index(0))
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(t, key)
		fill(t, value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(1)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(1)
	default:
		t.Fatalf("fill does not know the type %s", v.Type())
	}
}

// TestEveryPinFieldSurvivesEveryEncoding checks that no encoding of a pin loses a field.
// If this test fails after you added a field, the field lacks a tag in pinset.Pin.
func TestEveryPinFieldSurvivesEveryEncoding(t *testing.T) {
	var want pinset.Pin
	fill(t, reflect.ValueOf(&want).Elem())
	want.CID = testCID("x")
	want.Had = false // only exports have these two
	want.Uploaded = false
	want.Address = want.CID.String() + "/x"
	want.AlsoAt = []string{want.CID.String() + "/y"}
	want.Mode = pinset.Recursive // a split pin is recursive, and no shard
	want.Raid = 4<<8 | 2
	want.Shard = 0
	want.Manifest = want.CID.String()
	check := func(codec string, got pinset.Pin, err error, ignore ...string) {
		t.Helper()
		if diff := cmp.Diff(want, got, same, cmpopts.IgnoreFields(pinset.Pin{}, ignore...)); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got)\n%s", codec, err, diff)
		}
	}

	want.By = pinset.AddersOf(testPeer("x"))
	value, err := want.Encode()
	if err != nil {
		t.Fatal(err)
	}

	got, err := pinset.Check(want.Key(), value)
	check("stored value", got, err)
	got, err = pinset.Decode(want.CID, want.Owner, value)
	check("stored value in a list", got, err)

	want.By = nil // no request can set it
	got = pinset.Pin{}
	err = api.SetOptions(&got, clienttest.Options(want))
	check("query parameters", got, err, "CID", "Owner", "Size", "Salt", "Rescued", "PlacementKey", "Item", "Number", "Seen", "Scale", "Parts", "Manifest", "PartSet", "Created", "Address", "AlsoAt", "Resolution", "Linked", "Notes") // the server sets these fields

	s := serve(t, Config{})
	c := restclient.New(s.socket, "")
	defer c.Close()
	s.pins[want.Key()] = want
	s.key = identitytest.Key(t, 1)
	for got, err := range c.Pins(t.Context()) {
		check("list", got, err)
	}

	var export bytes.Buffer
	for line, err := range c.Export(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		export.Write(append(line, '\n'))
	}

	if _, err := c.Import(t.Context(), &export, pinset.ImportOptions{}); err != nil || len(s.imported) != 1 {
		t.Fatalf("import: %v, %d pins", err, len(s.imported))
	}
	check("export and import", s.imported[0], nil)
}
