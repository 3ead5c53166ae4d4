package folders

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

func TestFilesOfUnknownOriginStayUnlessAPersonSaysNo(t *testing.T) {
	type outcome struct {
		Kept          []string
		Warns, IsOpen bool
	}
	for choice, want := range map[pinset.UnknownFiles]outcome{
		"":                     {Kept: []string{"his", "unknown"}, Warns: true},
		pinset.KeepUnknown:     {Kept: []string{"his", "unknown"}},
		pinset.OmitUnknown:     {Kept: []string{"his"}},
		pinset.AskAboutUnknown: {IsOpen: true},
	} {
		all := []contribution{{paths: []string{"his"}}, {own: item.Own{IsUnsure: true}, paths: []string{"unknown"}}}
		kept, warning, err := settleUnknown("Photos", all, choice)
		got := outcome{pathsOf(kept), strings.Contains(warning, `"unknown"`), errors.Is(err, pinset.ErrUnknownFiles)}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("with %q: %s", choice, diff)
		}
	}

	if _, _, err := settleUnknown("Photos", []contribution{{own: item.Own{IsUnsure: true}}}, pinset.AskAboutUnknown); err != nil {
		t.Errorf("she is asked although her folder lacks nothing: %v", err)
	}
}

func TestRequestMeansThePinOfTheOwnerThatItNames(t *testing.T) {
	const none = "none"
	further := pinset.ItemID(7).FurtherOwner()
	for name, c := range map[string]struct {
		named, caller string
		owners        []string
		want          string
	}{
		"a program's, beside the person's": {named: "app", owners: []string{"", "app"}, want: "app"},
		"a program's that is gone":         {named: "app", owners: []string{""}, want: none},
		"a further item":                   {named: further, owners: []string{"", further}, want: further},
		"the caller's own":                 {caller: "app", owners: []string{"", "app"}, want: "app"},
		"the person's":                     {owners: []string{"app", further}, want: further},
		"any, for the refusal":             {owners: []string{"app"}, want: "app"},
	} {
		var pins []pinset.Pin
		for _, owner := range c.owners {
			pins = append(pins, pinset.Pin{Owner: owner})
		}
		got, found := version{owner: c.named}.meantBy(c.caller, pins)
		if !found {
			got.Owner = none
		}
		if got.Owner != c.want {
			t.Errorf("%s: the owner is %q, want %q", name, got.Owner, c.want)
		}
	}
}

func TestPathIsCheckedBeforeAnythingIsRead(t *testing.T) {
	for path, isValid := range map[string]bool{
		"a//b/": true, "a/../b": false, "./a": false,
		strings.Repeat("x/", unixfs.MaxDepth): true, strings.Repeat("x/", unixfs.MaxDepth+1): false,
	} {
		if _, err := PathToChange(path); (err == nil) != isValid {
			t.Errorf("path %.20q with %d bytes: error = %v", path, len(path), err)
		}
	}
}

func TestWarningAboutWithdrawnContent(t *testing.T) {
	for name, c := range map[string]struct {
		having, inParts, unread []int
		title, cure             string
	}{
		"one version":       {having: []int{2}, unread: []int{1}, title: "still has", cure: "replaces"},
		"versions in parts": {having: []int{1}, inParts: []int{2}, title: "still have", cure: "Add or scan the folder again"},
		"an unread one":     {unread: []int{1}, title: "cannot be read", cure: "replaces"},
	} {
		f := warnOfWithdrawn("Photos", c.having, c.inParts, c.unread)[0]
		if !strings.Contains(f.Title, c.title) || !strings.Contains(f.Advice, c.cure) {
			t.Errorf("%s: the warning is %q with %q, want %q with %q", name, f.Title, f.Advice, c.title, c.cure)
		}
	}
	if all := warnOfWithdrawn("Photos", nil, nil, nil); all != nil {
		t.Errorf("a clear item has the warnings %v", all)
	}
}
