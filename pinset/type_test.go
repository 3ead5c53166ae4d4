package pinset

import (
	"reflect"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
)

func TestEveryTypeHasAllAnswers(t *testing.T) {
	for name, table := range map[string]any{"purpose": purposeTraits, "form": formTraits} {
		for n, alias := range reflect.ValueOf(table).Seq2() {
			for i := range alias.NumField() {
				if column := alias.Type().Field(i).Name; column != "prefix" && alias.Field(i).IsZero() {
					t.Errorf("%s %v has no answer for %q", name, n, column)
				}
			}
		}
	}
}

func TestEveryRoleHasItsOwnPrefix(t *testing.T) {
	for r := range NumPurposes {
		if name, ok := r.NameOf(purposeTraits[r].prefix + "x"); !ok || name != "x" {
			t.Errorf("purpose %d: got %q, %t", r, name, ok)
		}
	}
}

func TestTypeOfPin(t *testing.T) {
	const file = "bafkqaaa"
	const address = file + "/a"
	const usual = "listed trash exported published quota"
	alias := AliasCID(address)
	placeholder := PlaceholderCID("a")

	for name, tc := range map[string]struct {
		pin    Pin
		want   Type
		traits string
	}{
		"default owner":            {Pin{CID: cid.MustParse(file)}, Type{PurposeUser, FormWhole}, "holders " + usual},
		"token":                    {Pin{Owner: "partner"}, Type{PurposeUser, FormWhole}, "holders " + usual},
		"split second item":        {Pin{Owner: "item:1", Split: true}, Type{PurposeItem, FormSplit}, usual},
		"placeholder of a source":  {Pin{Owner: "follow:a", CID: placeholder, Split: true}, Type{PurposeSource, FormPlaceholder}, usual},
		"only a placeholder's CID": {Pin{CID: placeholder}, Type{PurposeUser, FormWhole}, "holders " + usual},
		"alias in a list":          {Pin{Owner: "list:a", CID: alias}, Type{PurposeList, FormAlias}, usual},
		"alias of a file to split": {Pin{CID: alias, Split: true}, Type{PurposeUser, FormAlias}, usual},
		"published list":           {Pin{Owner: "state:a"}, Type{PurposeState, FormWhole}, "holders listed trash quota"},
		"rule":                     {Pin{Owner: "rule:a"}, Type{PurposeRule, FormWhole}, "derived holders"},
		"rule for a split pin":     {Pin{Owner: "rule:a", Split: true}, Type{PurposeRule, FormSplit}, "derived"},
		"part":                     {Pin{Owner: "part-a"}, Type{PurposePart, FormWhole}, "derived fragment holders trash"},
		"remnant":                  {Pin{Owner: "remnant:a"}, Type{PurposeRemnant, FormWhole}, "derived fragment holders trash published"},
		"target":                   {Pin{Owner: "target:a", Address: address}, Type{PurposeTarget, FormWhole}, "derived fragment holders trash exported published"},
		"folder block":             {Pin{Owner: "folder:a.b"}, Type{PurposeFolder, FormWhole}, "derived fragment holders trash exported published"},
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
