package guard_test

import (
	"crypto/ed25519"
	"crypto/sha256"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/libp2p/go-libp2p/core/crypto"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/text/keyline"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func inUTF16(text string, isBigEndian bool) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if isBigEndian {
			unit = unit<<8 | unit>>8
		}
		out = append(out, byte(unit), byte(unit>>8))
	}
	return string(out)
}

func inGroups(text, separator string) string {
	var groups []string
	for ; len(text) > 4; text = text[4:] {
		groups = append(groups, text[:4])
	}
	return strings.Join(append(groups, text), separator)
}

// savedForms has the ways in which people save or type a text.
var savedForms = map[string]func(string) string{
	"as it is":           func(s string) string { return s },
	"in lower case":      strings.ToLower,
	"with a mark and CR": func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r") },
	"in UTF-16":          func(s string) string { return inUTF16("\ufeff"+s+"\r\n", false) },
	"in UTF-16BE":        func(s string) string { return inUTF16(s, true) },
	"in groups":          func(s string) string { return inGroups(s, " ") },
	"on lines":           func(s string) string { return inGroups(s, "\r\n> ") },
	"with long dashes":   func(s string) string { return inGroups(s, "\u00a0–\u00a0") },
	"with letters":       strings.NewReplacer("0", "O", "8", "B", "L", "I", "5", "S").Replace,
	"in a letter":        func(s string) string { return strings.Repeat("Dear heir, ", 5000) + "\"" + s + "\". Love" },
}

func TestKeyIsFoundInEveryFormAndWithATypingError(t *testing.T) {
	for seed := range byte(40) {
		sum := sha256.Sum256([]byte{seed})
		secret := ed25519.NewKeyFromSeed(sum[:])
		member := must(identity.KeyFrom(must(crypto.UnmarshalEd25519PrivateKey(secret))))
		dice := rand.New(rand.NewPCG(uint64(seed), 0))

		for _, key := range []string{private.KeyOf(member).Secret(), string(must(member.Text())), keyline.InGroups(keyline.Prefix, keyline.Body(sum[:]))} {
			at := dice.IntN(len(key))
			if strings.HasPrefix(key, "pinfold") && at >= len("pinfold-") { // the rest of its prefix is one mark
				at = max(at, len("pinfold-key-1 "))
			}
			if strings.HasPrefix(key, keyline.Prefix) { // the next test leaves out the prefix
				at = max(at, len(keyline.Prefix))
			}
			for _, text := range []string{key, key[:at] + key[at+1:], key[:at] + "?" + key[at+1:], key[:at] + "W" + key[at:]} {
				for name, form := range savedForms {
					if !guard.HasKey([]byte(form(text))) {
						t.Errorf("%q is not found %s", text, name)
					}
				}
			}
		}
	}
}

func TestLineIsFoundWithoutItsPrefix(t *testing.T) {
	for seed := range byte(40) {
		sum := sha256.Sum256([]byte{seed})
		text := "my key" + keyline.InGroups("", keyline.Body(sum[:])) + " for you"
		for name, form := range savedForms {
			if name != "with letters" && !guard.HasKey([]byte(form(text))) { // S for 5 is a wrong character
				t.Errorf("%q is not found %s", text, name)
			}
		}
	}
}

func TestTextsAboutKeysAreNoKeys(t *testing.T) {
	texts := map[string]string{
		"a key of plain age": "AGE-SECRET-KEY-1" + strings.Repeat("Q7X", 20),
		"prose":              "A sheet has a line that begins with AGE-SECRET-KEY-PQ-1 and is long enough to fill most of a line on an ordinary sheet of paper",
		"a masked key":       "AGE-SECRET-KEY-PQ-1…",
	}
	for _, path := range []string{"key.go", "../../dag/private/key.go", "../../dag/private/README.txt", "../../../SECURITY.md"} {
		texts[path] = string(must(os.ReadFile(path)))
	}

	for name, text := range texts {
		if guard.HasKey([]byte(text)) {
			t.Errorf("%s counts as a key", name)
		}
	}
}
