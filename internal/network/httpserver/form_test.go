package httpserver

import (
	"io"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
)

func TestFormThatIsCutAnywhereFails(t *testing.T) {
	const part = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\ndata\r\n"
	const form = part + part + "--b--"
	for n := range len(form) + 1 {
		dir, err := Form(strings.NewReader(form[:n]), "multipart/form-data; boundary=b")
		if err != nil {
			t.Fatal(err)
		}
		entries := dir.Entries()
		for err == nil && entries.Next() {
			_, err = io.ReadAll(files.ToFile(entries.Node()))
		}
		if isWhole := err == nil && entries.Err() == nil; isWhole != (n == len(form)) {
			t.Errorf("%q counts as whole: %t", form[:n], isWhole)
		}
	}
}
