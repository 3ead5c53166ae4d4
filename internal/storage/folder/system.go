package folder

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// This file decides what differs between systems and disks.

// attributes are those of a file on Windows. Other systems translate what they have.
type attributes uint32

const (
	attrHidden    attributes = 0x2
	attrDirectory attributes = 0x10
	attrOffline   attributes = 0x1000
	attrRecall    attributes = 0x400000 // reading the file downloads it
)

// attributesOf is a variable for tests.
var attributesOf = systemAttributes

// ModeOf is like info.Mode, but a junction is a symbolic link, and the files and folders of a
// cloud service are ordinary ones. Package os calls all of them irregular.
func ModeOf(info fs.FileInfo) fs.FileMode { return attributesOf(info).correct(info.Mode()) }

func (a attributes) correct(mode fs.FileMode) fs.FileMode {
	if a&attrDirectory != 0 && mode.Type() == fs.ModeIrregular {
		mode |= fs.ModeSymlink
	}
	return mode &^ fs.ModeIrregular
}

// IsHidden reports whether an entry's name begins with a dot, or Windows hides it.
func IsHidden(d fs.DirEntry) bool {
	info, _ := d.Info() // after an error, the name decides
	return isHidden(d.Name(), info)
}

// isHidden is like IsHidden. info can be nil.
func isHidden(name string, info fs.FileInfo) bool {
	return name[0] == '.' || info != nil && attributesOf(info)&attrHidden != 0
}

// IsOnlyOnline reports whether reading a file would download it from a cloud service.
func IsOnlyOnline(info fs.FileInfo) bool {
	return !info.IsDir() && attributesOf(info)&(attrOffline|attrRecall) != 0
}

var errOnlyOnline = errors.New("it is only online, and not on this disk")

// ignoresCase reports whether a folder finds its entries under names in another case. If none has
// a letter, it returns the guess.
func ignoresCase(dir fs.FS, entries []fs.DirEntry, guess bool) bool {
	for _, d := range entries {
		other := strings.ToLower(d.Name())
		if other == d.Name() {
			other = strings.ToUpper(other)
		}
		if other == d.Name() || len(other) != len(d.Name()) { // disks disagree about letters such as the Turkish i
			continue
		}

		_, err := fs.Lstat(dir, other)
		return err == nil && !slices.ContainsFunc(entries, func(d fs.DirEntry) bool { return d.Name() == other })
	}
	return guess
}

// Name returns the name of an item with the data at an absolute path.
func Name(path string) string {
	if name := filepath.Base(path); name != string(filepath.Separator) {
		return name
	}
	return rootName(filepath.VolumeName(path))
}

// rootName returns a name for the root of a volume, such as E: or \\nas\photos.
func rootName(volume string) string {
	name := volume[strings.LastIndex(volume, `\`)+1:]
	if letter, isDrive := strings.CutSuffix(name, ":"); isDrive {
		return "Drive " + strings.ToUpper(letter)
	}
	return cmp.Or(name, "root")
}
