package cli

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"sync"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"
	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// parallelPins is the number of requests of pin add that wait for the network at the same time.
const parallelPins = 32

// pinBatch pins the arguments of pin add. One that is bad, dead or slow does not stop the others.
type pinBatch struct {
	c       *cli.Context
	running *client.Client
	options url.Values

	mu     sync.Mutex // also guards the output
	failed []error
}

// pinRequest is one CID or path that an argument stands for.
type pinRequest struct {
	pinTarget
	arg      string
	imported bool // whether it is the root of a CAR file
}

func (b *pinBatch) pinAll() error {
	var slow []pinRequest
	for _, arg := range b.c.Args().Slice() {
		requests, err := b.requestsFor(arg)
		b.fail(arg, err)
		for _, r := range requests {
			hasPath := strings.Contains(r.path, "/")
			if !hasPath && !b.c.IsSet("wait") {
				b.fail(arg, b.pin(r))
			} else {
				slow = append(slow, r)
			}
		}
	}

	var g errgroup.Group
	g.SetLimit(parallelPins)
	for _, r := range slow {
		g.Go(func() error {
			b.fail(r.arg, b.pin(r))
			return nil
		})
	}
	_ = g.Wait() // no call returns an error

	if len(b.failed) == 0 || b.c.NArg() == 1 {
		return errors.Join(b.failed...)
	}
	first := b.failed[0]
	return pinset.Errorf(pinset.KindOf(first), "%s; see above", count(len(b.failed), "error")).WithHint("%s", pinset.TodoOf(first))
}

// fail records an error, unless it is nil. With several arguments, it prints the error at once.
func (b *pinBatch) fail(arg string, err error) {
	if err == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failed = append(b.failed, err)
	if b.c.NArg() > 1 {
		printProblem(b.c.App.ErrWriter, "error", fmt.Sprintf("%s: %v", oneLine(arg), err))
	}
}

// requestsFor takes an argument for an address, or else for the name of a pin, or else for a CAR
// file, which it imports.
func (b *pinBatch) requestsFor(arg string) (requests []pinRequest, err error) {
	to, err := findPinTarget(b.c, b.running, arg)
	if err == nil {
		return []pinRequest{{pinTarget: to, arg: arg}}, nil
	}
	if info, missing := os.Stat(arg); pinset.KindOf(err) != pinset.KindNotFound || missing != nil || !info.Mode().IsRegular() {
		return nil, err
	}

	roots, err := b.importCAR(arg)
	for _, root := range roots {
		requests = append(requests, pinRequest{pinTarget{path: root.String()}, arg, true})
	}
	return requests, err
}

// importCAR stores the blocks of a CAR file, and returns its roots. The peer checks each block. It
// also pins the roots, so that no garbage collection comes between.
func (b *pinBatch) importCAR(name string) ([]cid.Cid, error) {
	f, err := openFile(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	header, err := car.NewBlockReader(f)
	if err != nil {
		return nil, pinset.Invalid("%s is not a CAR file: %v", name, err).WithHint("to keep it as a file: pinfold add %q", name)
	}
	if len(header.Roots) == 0 {
		return nil, pinset.Invalid("the CAR file %s names no root to pin", name)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}

	options, err := pinOptions(b.c, b.running)
	if err != nil {
		return nil, err
	}
	options.Set("format", "car")
	options.Set("merge", "true")
	options.Set("no-pin", fmt.Sprint(b.c.Bool("direct")))

	upload := files.NewMapDirectory(map[string]files.Node{"": files.NewReaderFile(f)})
	_, err = forEach(b.running.Add(b.c.Context, upload, options), func(api.Added) error { return nil })
	if err != nil {
		return nil, pinset.Wrap(pinset.KindOf(err), err, "import %s", name)
	}
	return header.Roots, nil
}

func (b *pinBatch) pin(r pinRequest) (err error) {
	options := r.options(b.options)
	if strings.Contains(r.path, "/") {
		options.Set("lookup", "true")
	}

	var p api.Pin
	if b.c.NArg() == 1 && !r.imported {
		p, err = pinWatched(b.c, b.running, r.path, options)
	} else { // the terminal has only one line for progress
		p, err = b.running.PinWith(b.c.Context, r.path, options)
	}
	if err != nil {
		return err
	}
	if r.imported {
		p.Changed = nil // the import has just made the pin
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if r.imported && p.Size == 0 && p.Mode == pinset.Recursive { // the import measures each complete DAG
		printProblem(b.c.App.ErrWriter, "warning", fmt.Sprintf("%s lacks blocks. The members keep those that it has, and search for the rest", oneLine(r.arg)))
	}
	if err := printPinned(b.c, p); err != nil {
		return err
	}
	if n := len(r.versions); n > 1 && b.c.IsSet("name") { // older versions get the new name together with the newest
		return rename(b.c, b.running, r.versions[:n-1])
	}
	return nil
}
