package overview

import (
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestSearch(t *testing.T) {
	v0 := cid.MustParse("QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWWU8AM")
	json := cid.NewCidV1(cid.DagJSON, ipfsclienttest.CID(6).Hash()) // longer than most CIDs
	var entries []pinEntry
	for _, p := range []pinset.Pin{
		{CID: ipfsclienttest.CID(1), Name: "Lake house, summer 2019 🌊"},
		{CID: ipfsclienttest.CID(2), Name: "京都の写真 ÉTÉ"},
		{CID: ipfsclienttest.CID(3), Name: "Ελλάς"},
		{CID: ipfsclienttest.CID(4)},
		{CID: v0, Name: "cafe\u0301 menu"}, // an accent that follows its letter, as in file names of macOS
		{CID: json, Name: "log"},
	} {
		entries = append(entries, pinEntry{cid: pinset.V1(p.CID).KeyString(), name: fold(p.Name)})
	}

	for _, tc := range []struct {
		text string
		want []int
	}{
		{"", []int{0, 1, 2, 3, 4, 5}},
		{"LAKE", []int{0}},
		{"2019 🌊 sum", []int{0}},
		{"été", []int{1}},
		{"京都", []int{1}},
		{"ΕΛΛΆΣ", []int{2}},
		{"Café", []int{4}},
		{"ete", nil}, // é is another letter
		{"house京", nil},
		{ipfsclienttest.CID(4).String(), []int{3}},
		{"/ipfs/" + ipfsclienttest.CID(4).String(), []int{3}},
		{ipfsclienttest.CID(4).String()[:20], []int{3}},
		{ipfsclienttest.CID(4).String()[:21], []int{3}},
		{v0.String(), []int{4}},
		{pinset.V1(v0).String(), []int{4}},
		{v0.String()[:10], []int{4}},
		{json.String()[:30], []int{5}},
		{"Qm", nil}, // the beginning of too many CIDs
	} {
		var got []int
		for i, match := 0, search(tc.text); i < len(entries); i++ {
			if match(&entries[i]) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%q: %v, want %v", tc.text, got, tc.want)
		}
	}
}
