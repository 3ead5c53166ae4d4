package httpproxy

import (
	"io"
	"strings"
	"testing"
)

// Kubo reports success for objects that are cut off. The limit applies before an object is
// in memory.
func TestIncompleteObjectsAreErrors(t *testing.T) {
	prefix, err := newPrefix("dag-cbor", "sha2-256")
	if err != nil {
		t.Fatal(err)
	}

	from, _ := newPrefix("dag-json", "sha2-256")
	for _, text := range []string{"", "{", `{"a":`} {
		if b, err := readObject(strings.NewReader(text), from.Codec, prefix); err == nil {
			t.Errorf("object %q: %v", text, b)
		}
	}

	if b, err := readObject(io.MultiReader(strings.NewReader(`"`), repeated('x')), from.Codec, prefix); err == nil {
		t.Errorf("endless object: %v", b)
	}
}

type repeated byte

func (r repeated) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(r)
	}
	return len(b), nil
}
