package folder_test

import (
	"testing"

	"github.com/pinfold/pinfold/internal/storage/folder"
)

func TestSearchPattern(t *testing.T) {
	for _, row := range []struct {
		pattern, path string
		isDir, want   bool
	}{
		{"minutes 2019", "a/2019-Minutes.odt", false, true},
		{"minutes", "minutes/a.odt", false, false},
		{"bucher", "BU\u0308CHER", true, true},
		{"Bücher", "bucher", true, true},
		{"lodz", "Łódź.jpg", false, true},
		{"*.jpg", "a/b/C.JPG", false, true},
		{"*.jpg", "a.jpg.txt", false, false},
		{"bü*", "Bu\u0308cher", false, true},
		{"a/*.jpg", "b/a/c.jpg", false, false},
		{"a/**/*.jpg", "a/b/c/d.jpg", false, true},
		{"cache/", "a/cache", true, true},
		{"cache/", "a/cache", false, false},
		{"#*", "#draft", false, true},
		{"!*", "draft", false, false},
		{"Summer [1080p].mkv", "films/summer [1080P].mkv", false, true},
		{"[1080", "Summer [1080p].mkv", false, true},
		{"ete/pla", "2019/Été/Plage.jpg", false, true},
		{"ete/pla", "Été/Plage/1.jpg", false, false},
	} {
		matches, err := folder.SearchPattern(row.pattern)
		if err != nil {
			t.Fatalf("%q: %v", row.pattern, err)
		}
		if got := matches(row.path, row.isDir); got != row.want {
			t.Errorf("%q matches %q = %t, want %t", row.pattern, row.path, got, row.want)
		}
	}
}
