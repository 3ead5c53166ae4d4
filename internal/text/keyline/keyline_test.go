package keyline

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

func seedNumber(n int) []byte {
	sum := sha256.Sum256([]byte{byte(n)})
	return sum[:]
}

func TestLineIsFoundAsPeopleTypeIt(t *testing.T) {
	for n := range 20 {
		seed := seedNumber(n)
		line := InGroups(Prefix, Body(seed))
		for _, text := range []string{
			line, "# a sheet\r\n# " + line + "\r\n# and more", strings.ToLower(line), Prefix + Body(seed), Prefix + ": " + Body(seed),
			strings.ReplaceAll(line, " ", "\u00a0–\u00a0"), strings.ReplaceAll(line, " ", "\n# "),
			strings.NewReplacer("0", "O", "8", "B", "L", "1").Replace(line),
			"my key is " + InGroups("", Body(seed)) + " so keep it", line + "\n" + line,
			strings.ReplaceAll(line, " ", ", "), strings.ReplaceAll(line, " ", "\n7. "), "<p>" + strings.ReplaceAll(line, " ", "&nbsp;") + "</p>",
		} {
			if f := Find(text); len(f.Seeds) != 1 || !bytes.Equal(f.Seeds[0], seed) || len(f.Mended)+f.Bad > 0 {
				t.Errorf("%q: got %+v", text, f)
			}
		}
	}
}

func TestEachSingleErrorIsMended(t *testing.T) {
	seed := seedNumber(1)
	line := InGroups(Prefix, Body(seed))
	if f := Find(Prefix + strings.NewReplacer("5", "S", "2", "Z", "6", "G").Replace(line[len(Prefix):])); len(f.Mended) != 1 || !bytes.Equal(f.Seeds[0], seed) {
		t.Errorf("with letters for digits: got %+v", f)
	}
	for i := range line {
		texts := []string{line[:i] + line[i+1:], line[:i] + "W" + line[i:]}
		for _, wrong := range "Q7?é" {
			texts = append(texts, line[:i]+string(wrong)+line[i+1:])
		}
		for _, text := range texts {
			if f := Find(text); len(f.Seeds) != 1 || !bytes.Equal(f.Seeds[0], seed) {
				t.Errorf("%q: got %+v", text, f)
			}
		}
	}
}

func TestMoreErrorsGiveNoKey(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 0))
	for round := range 90 {
		body := []byte(Body(seedNumber(round)))
		for _, i := range dice.Perm(length)[:2+round%3] {
			right := strings.IndexByte(Alphabet, body[i])
			body[i] = Alphabet[(right+1+dice.IntN(len(Alphabet)-1))%len(Alphabet)]
		}
		for _, seed := range Find(InGroups(Prefix, string(body))).Seeds {
			if !bytes.Equal(seed, seedNumber(round)) {
				t.Errorf("%s has given another key", body)
			}
		}
	}
}

func TestVector(t *testing.T) {
	doc, err := os.ReadFile("../../../docs/protocol.md")
	if line := InGroups(Prefix, Body(bytes.Repeat([]byte{1}, seedSize))); err != nil || !bytes.Contains(doc, []byte(line)) {
		t.Errorf("the document lacks %s: %v", line, err)
	}
}
