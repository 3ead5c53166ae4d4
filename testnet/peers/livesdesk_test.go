//go:build secondtier && unix

package peers_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/privacy"
)

// Ann also has a plain folder, Desk. She puts something there that others must not get, saves it, and tidies up.

const deskNote = "a note"

// keyForms has the ways in which she saves a sheet.
var keyForms = map[string]func(sheet, key string) string{
	"sheet":    func(sheet, _ string) string { return sheet },
	"line":     func(_, key string) string { return strings.ToLower(key) },
	"heir":     func(sheet, _ string) string { return sheet[strings.LastIndex(sheet, "AGE-"):] },
	"groups":   func(_, key string) string { return key[:30] + " " + key[30:50] + "\r" + key[50:] },
	"mistyped": func(_, key string) string { return "\ufeff" + key[:40] + "O" + key[41:] + "\r\n" },
	"utf-16": func(sheet, _ string) (text string) {
		for _, unit := range utf16.Encode([]rune("\ufeff" + sheet)) {
			text += string([]byte{byte(unit), byte(unit >> 8)})
		}
		return text
	},
}

func (l *folderLife) onDesk(at string) string { return filepath.Join(l.ann.home, "Desk", at) }

// isSecret reports whether pinfold must know that others may not get the file at a path of Archive.
func (l *folderLife) isSecret(at string) bool {
	content, exists := l.disk()[at]
	return exists && (l.model.isWithdrawn(content) || l.story.isPrivate && l.model.saved.has(content))
}

func (l *folderLife) copyOut(args []string) {
	if l.isSecret(args[0]) {
		l.saveDesk(func(to string) { writeOldFile(l.t, to, l.disk()[args[0]]) })
	}
}

func (l *folderLife) moveOut(args []string) {
	if !l.isSecret(args[0]) {
		return
	}
	content := l.disk()[args[0]]
	l.saveDesk(func(to string) { daemontest.NoError(l.t, os.Rename(l.onDisk(args[0]), to)) })
	writeOldFile(l.t, l.onDisk(args[0]), content)
}

func (l *folderLife) linkOut([]string) {
	if l.story.isPrivate && l.hasItem {
		l.saveDesk(func(to string) { daemontest.NoError(l.t, os.Symlink(l.onDisk(""), to)) })
	}
}

func (l *folderLife) restoreOut([]string) {
	if l.story.isPrivate && l.hasItem {
		l.saveDesk(func(to string) {
			if _, ok := l.types(l.ann, "get "+l.name+" -o "+to); ok {
				writeOldFile(l.t, filepath.Join(to, "first"), l.newContent())
			}
		})
	}
}

func (l *folderLife) saveKey(args []string) {
	sheet := daemontest.Must(l.ann.Client.Get(l.t.Context(), privacy.GetSheet)).Text
	key := strings.Split(sheet, "\n")[1][2:]
	l.saveDesk(func(to string) { writeOldFile(l.t, to, keyForms[args[0]](sheet, key)) })
}

// saveDesk adds Desk with what a function has put at a path. If pinfold refuses, she adds it without that.
func (l *folderLife) saveDesk(put func(to string)) {
	const command = "add -r ~/Desk --dereference-symlinks --new-version"
	writeOldFile(l.t, l.onDesk("note"), deskNote)
	put(l.onDesk("thing"))

	_, ok := l.types(l.ann, command)
	daemontest.NoError(l.t, os.RemoveAll(l.onDesk("thing")))
	if !ok {
		l.types(l.ann, command)
	}

	for _, pin := range l.pinsAt(l.bob) {
		if pin.Name != "Desk" {
			continue
		}
		if got := l.get(l.bob, pin.CID.String()).paths(); !slices.Equal(got, []string{"note"}) {
			l.note(breaks(nothingIsRevealed, "Bob gets %q from her desk", got))
		}
	}
}
