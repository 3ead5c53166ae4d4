package httpserver_test

import (
	"io"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/network/httpserver"
)

// A client can send a file slowly. What has arrived is available at once.
func TestFormDoesNotWaitForWholeFile(t *testing.T) {
	body, client := io.Pipe()
	defer client.Close()
	const head = "--b\r\nContent-Disposition: form-data; name=file; filename=a\r\nContent-Type: application/octet-stream\r\n\r\n"
	go func() { _, _ = io.WriteString(client, head+strings.Repeat("x", 10_000)) }()
	dir, err := httpserver.Form(body, "multipart/form-data; boundary=b")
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
