package httpproxy

import (
	"bufio"
	"context"
	"io"
	"mime"
	"mime/multipart"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func (c *call) parse(pathArgs []string) error {
	query := c.request.URL.Query()
	c.args = c.cmd.withPaths(append(pathArgs, query["arg"]...))
	if err := c.chooseSource(query); err != nil || c.cmd.forwarded {
		return err
	}

	var err error
	if c.options, err = parseOptions(c.cmd.name, query); err != nil {
		return err
	}
	if c.enc, err = c.cidEncoder(); err != nil {
		return err
	}
	if enc, ok := c.options["encoding"]; ok && enc != "json" && c.remote == nil {
		return badRequest("invalid encoding: %s", enc)
	}
	w, given := c.options["pinfold-wait"]
	if _, known := goals[w]; given && !known {
		return badRequest("pinfold-wait %q: want accepted, one, min or all", w)
	}

	kind, params, _ := mime.ParseMediaType(c.request.Header.Get("Content-Type"))
	isForm := kind == "multipart/form-data"
	if c.cmd.file != "" && !isForm {
		return badRequest("file argument '%s' is required", c.cmd.file)
	}
	if c.cmd.stdin && isForm {
		more, err := stdinArgs(c.body, params["boundary"])
		if err != nil {
			return err
		}
		c.args = append(c.args, c.cmd.withPaths(more)...)
	}
	if len(c.args) < len(c.cmd.args) {
		return badRequest("argument %q is required", c.cmd.args[len(c.args)])
	}
	return nil
}

// withPaths replaces the URLs among a command's addresses, such as ipfs://CID, by paths.
// So all checks see the path that the node will read.
func (cmd *command) withPaths(args []string) []string {
	for i, arg := range args {
		if cmd.takesAddress(i) {
			args[i] = pinset.ContentPath(arg)
		}
	}
	return args
}

// takesAddress reports whether an argument, counted from 0, can be an address on IPFS.
func (cmd *command) takesAddress(arg int) bool {
	switch cmd.name {
	case "files/stat", "files/cp":
		return arg == 0
	case "pin/add", "pin/rm", "pin/ls", "pin/update", "block/rm", "resolve", "name/resolve":
		return true
	}
	return readsData(cmd.name)
}

const maxStdin = 4 << 20 // maximum size of the arguments in the request body, in bytes

// stdinArgs reads additional arguments from the first file in the request body, one per line.
func stdinArgs(body io.Reader, boundary string) (args []string, err error) {
	part, err := multipart.NewReader(body, boundary).NextPart()
	if err == io.EOF {
		return nil, nil
	}
	if err != nil {
		return nil, badRequest("%v", err)
	}

	limited := &io.LimitedReader{R: part, N: maxStdin}
	lines := bufio.NewScanner(limited)
	for lines.Scan() {
		if text := strings.TrimSuffix(lines.Text(), "\r"); text != "" {
			args = append(args, text)
		}
	}

	if limited.N <= 0 {
		return nil, pinset.Invalid("the arguments in the request body are longer than %d bytes", maxStdin)
	}
	if err := lines.Err(); err != nil {
		return nil, badRequest("%v", err)
	}
	return args, nil
}

func (c *call) applyTimeout() (cancel func(), err error) {
	text := c.options["timeout"]
	if text == "" {
		return func() {}, nil
	}
	d, err := time.ParseDuration(text) // in Go's format, as for Kubo
	if err != nil {
		return nil, badRequest("%v", err)
	}
	c.ctx, cancel = context.WithTimeout(c.ctx, d)
	return cancel, nil
}

func (c *call) files() (files.Directory, error) {
	dir, err := httpserver.Form(c.body, c.request.Header.Get("Content-Type"))
	if err != nil {
		return nil, badRequest("no multipart boundary param in Content-Type") // parse has already checked that the type is multipart/form-data
	}
	return dir, nil
}

// body is the body of a request. The response can begin before the whole body was read.
type body struct {
	c          *call
	duplex     *httpserver.Duplex
	background sync.WaitGroup // waits for the goroutine of drainInBackground

	read  uint64                  // number of bytes that were read
	check func(read uint64) error // called after each read; if it returns an error, reading fails
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.duplex.Read(p)
	b.read += uint64(n)
	if b.check != nil {
		if err := b.check(b.read); err != nil {
			return 0, err
		}
	}
	return n, err
}

// drainInBackground discards the rest of the body, so that net/http can notice when the client
// disconnects. Call it before a long wait.
func (b *body) drainInBackground() {
	if b.duplex.Complete() {
		return
	}
	b.background.Go(func() {
		if _, err := io.Copy(io.Discard, b); err != nil {
			b.c.cancel(err)
		}
	})
}

// drain discards the rest of the body. It fails if the client has disconnected.
func (b *body) drain() error {
	b.background.Wait()
	if err := context.Cause(b.c.ctx); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, b)
	return err
}
