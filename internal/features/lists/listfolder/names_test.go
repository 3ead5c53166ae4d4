package listfolder

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
)

func TestNamesAreSafeAndDistinct(t *testing.T) {
	tests := []struct{ name, extension, want string }{
		{"Dunes", ".json", "Dunes.json"},
		{"Dunes/image", ".png", "Dunes_image.png"},
		{"", "", "2"},
		{"..", "", "3"},
		{"../../.ssh/keys", "", "_.._.ssh_keys"},
		{".git", "", "git"},
		{"-rf", "", "_-rf"},
		{"nul", ".txt", "_nul.txt"},
		{"a\u202egnp\n. ", "", "a_gnp_"},
		{strings.Repeat("é", 200), "", strings.Repeat("é", 75)},
		{"Sun.png", "", "Sun (TAG).png"},
		{"SUN.png", "", "SUN (TAG).png"},
		{"Moon.png", "", "Moon.png"},
		{"Moon", ".png", "Moon (TAG).png"},
		{"report", ".csv", "report (TAG).csv"},
		{"Report.csv", "", "Report (TAG).csv"},
	}
	var rows []lists.Row
	for i, test := range tests {
		rows = append(rows, lists.Row{Name: test.name, Address: fmt.Sprint("ipfs://bafkqaaa/", i)})
	}

	files, claims := nameRows(rows)
	tag := regexp.MustCompile(`[0-9a-f]{8}`)
	seen := map[string]bool{}
	for i, test := range tests {
		got := claims.withExtension(files[i], test.extension)
		if tag.ReplaceAllString(got, "TAG") != test.want || seen[zipfile.FoldName(got)] {
			t.Errorf("%q becomes %q, want a distinct %q", test.name, got, test.want)
		}
		seen[zipfile.FoldName(got)] = true
	}
}

func TestContentGivesTheExtension(t *testing.T) {
	long := `{"text": "` + strings.Repeat("a", headSize)
	for head, want := range map[string]string{
		"\x89PNG\r\n\x1a\n":             ".png",
		long[:headSize]:                 ".json",
		"#!/usr/bin/env python\nexit()": ".txt",
		"MZ\x90\x00":                    "",
	} {
		if got := extensionFor([]byte(head)); got != want {
			t.Errorf("%.20q gets %q, want %q", head, got, want)
		}
	}
}
