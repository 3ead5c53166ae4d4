package pinset

import (
	"reflect"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
)

func TestEveryTypeHasAllAnswers(t *testing.T) {
	for name, table := range map[string]any{"role": roleTraits, "form": formTraits} {
		for n, row := range reflect.ValueOf(table).Seq2() {
			for i := range row.NumField() {
				if column := row.Type().Field(i).Name; column != "prefix" && row.Field(i).IsZero() {
					t.Errorf("%s %v has no answer for %q", name, n, column)
				}
			}
		}
	}
}

func TestEveryRoleHasItsOwnPrefix(t *testing.T) {
	for r := range NumRoles {
		if name, ok := r.NameOf(roleTraits[r].prefix + "x"); !ok || name != "x" {
			t.Errorf("role %d: got %q, %t", r, name, ok)
		}
	}
}

func TestTypeOfPin(t *testing.T) {
	const file = "bafkqaaa"
	const address = file + "/a"
	const usual = "listed trash exported published quota"
	row, placeholder := RowCID(address), PlaceholderCID("a")

	for name, tc := range map[string]struct {
		pin    Pin
		want   Type
		traits string
	}{
		"default owner":            {Pin{CID: cid.MustParse(file)}, Type{RoleUser, FormWhole}, "holders " + usual},
		"token":                    {Pin{Owner: "partner"}, Type{RoleUser, FormWhole}, "holders " + usual},
		"split second item":        {Pin{Owner: "item:1", Split: true}, Type{RoleItem, FormSplit}, usual},
		"placeholder of a source":  {Pin{Owner: "follow:a", CID: placeholder, Split: true}, Type{RoleSource, FormPlaceholder}, usual},
		"only a placeholder's CID": {Pin{CID: placeholder}, Type{RoleUser, FormWhole}, "holders " + usual},
		"row in a list":            {Pin{Owner: "list:a", CID: row}, Type{RoleList, FormRow}, usual},
		"row of a file to split":   {Pin{CID: row, Split: true}, Type{RoleUser, FormRow}, usual},
		"published list":           {Pin{Owner: "state:a"}, Type{RoleState, FormWhole}, "holders listed trash quota"},
		"rule":                     {Pin{Owner: "rule:a"}, Type{RoleRule, FormWhole}, "derived holders"},
		"rule for a split pin":     {Pin{Owner: "rule:a", Split: true}, Type{RoleRule, FormSplit}, "derived"},
		"part":                     {Pin{Owner: "part-a"}, Type{RolePart, FormWhole}, "derived fragment holders trash"},
		"remnant":                  {Pin{Owner: "remnant:a"}, Type{RoleRemnant, FormWhole}, "derived fragment holders trash published"},
		"target":                   {Pin{Owner: "target:a", Address: address}, Type{RoleTarget, FormWhole}, "derived fragment holders trash exported published"},
		"folder block":             {Pin{Owner: "folder:a.b"}, Type{RoleFolder, FormWhole}, "derived fragment holders trash exported published"},
	} {
		var got Type
		if n := testing.AllocsPerRun(100, func() { got = tc.pin.Type() }); n > 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
		if got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}

		for trait, has := range map[string]bool{
			"derived": got.Derived(), "fragment": got.Fragment(), "holders": got.HasHolders(), "listed": got.Listed(),
			"trash": got.UsesTrash(), "exported": got.Exported(), "published": got.Published(), "quota": got.Quota() == OwnersQuota,
		} {
			if has != strings.Contains(tc.traits, trait) {
				t.Errorf("%s: %s is %t", name, trait, has)
			}
		}
	}
}
