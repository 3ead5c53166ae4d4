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

// A client can send a file slowly. What has arrived is available at once.
func TestFormDoesNotWaitForWholeFile(t *testing.T) {
	body, client := io.Pipe()
	defer func() { _ = client.Close() }()
	const head = "--b\r\nContent-Disposition: form-data; name=file; filename=a\r\nContent-Type: application/octet-stream\r\n\r\n"
	go func() { _, _ = io.WriteString(client, head+strings.Repeat("x", 10_000)) }()
	dir, err := Form(body, "multipart/form-data; boundary=b")
	if err != nil {
		t.Fatal(err)
	}

	it := dir.Entries()
	if !it.Next() || it.Name() != "a" {
		t.Fatalf("entry %q, %v", it.Name(), it.Err())
	}
	if n, err := io.ReadFull(it.Node().(files.File), make([]byte, 5000)); err != nil {
		t.Errorf("read %d bytes, %v", n, err)
	}
}
