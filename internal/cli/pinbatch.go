package cli

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/ipfs/boxo/files"
	car "github.com/ipld/go-car/v2"
	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/shell"
	"github.com/pinfold/pinfold/internal/storage/folder"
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

	otherBlocks int // see api.Added
}

func (b *pinBatch) pinAll() error {
	var slow []pinRequest
	start := func(r pinRequest) {
		if strings.Contains(r.path, "/") || b.c.IsSet("wait") {
			slow = append(slow, r)
		} else {
			b.fail(r.arg, b.pin(r))
		}
	}

	// An argument is an address, or else the name of a pin, or else a CAR file.
	var cars []string
	for _, arg := range b.c.Args().Slice() {
		to, err := findPinTarget(b.c, b.running, arg)
		if err == nil {
			start(pinRequest{pinTarget: to, arg: arg})
			continue
		}
		if info, missing := os.Stat(arg); pinset.KindOf(err) == pinset.KindNotFound && missing == nil && info.Mode().IsRegular() {
			if err = checkCAR(arg); err == nil {
				cars = append(cars, arg)
			}
		}
		b.fail(arg, err)
	}

	if len(cars) > 0 {
		requests, err := b.importCARs(cars)
		for _, r := range requests {
			start(r)
		}
		b.fail("import", err)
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

// checkCAR returns an error unless a file begins like a CAR file.
func checkCAR(name string) error {
	f, err := openFile(name)
	if err != nil {
		return err
	}
	defer f.Close()

	if _, err := car.NewBlockReader(f); err != nil {
		return pinset.Invalid("%s is not a CAR file: %v", name, err).WithHint("to keep it as a file: %s", pinset.DoAdd.With(shell.Quote(name)))
	}
	return nil
}

// importCARs sends CAR files to the peer, which pins what they contain. It returns a request for each
// of these pins, also after an error.
func (b *pinBatch) importCARs(names []string) (requests []pinRequest, err error) {
	options, err := pinOptions(b.c, b.running)
	if err != nil {
		return nil, err
	}
	options.Set("format", "car")
	options.Set("merge", "true")
	options.Set("unnamed", "true")
	options.Set("no-pin", fmt.Sprint(b.c.Bool("direct")))

	upload := folder.Lazy(len(names), func(i int) (string, files.Node, error) {
		f, err := openFile(names[i])
		if err != nil {
			return "", nil, err
		}
		return filepath.Base(names[i]), files.NewReaderFile(f), nil
	})
	_, err = forEach(b.running.Add(b.c.Context, upload, options), func(a api.Added) error {
		if a.CID != nil {
			requests = append(requests, pinRequest{pinTarget: pinTarget{path: *a.CID}, arg: a.Name, imported: true, otherBlocks: a.OtherBlocks})
		}
		return nil
	})

	switch {
	case err == nil && len(requests) == 0:
		err = pinset.Invalid("nothing was pinned, because no CAR file names a root")
	case err != nil && len(requests) > 0 && pinset.KindOf(err) == pinset.KindInvalid: // the command was right, so the exit code is 1
		err = pinset.Errorf(pinset.KindInternal, "%v", err).WithHint("%s", pinset.TodoOf(err))
	}
	return requests, err
}

func (b *pinBatch) pin(r pinRequest) (err error) {
	options := r.options(b.options)
	if strings.Contains(r.path, "/") {
		options.Set("lookup", "true")
	}

	if r.otherBlocks > 0 {
		options.Set("name", r.arg)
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
	if r.otherBlocks > 0 {
		printProblem(b.c.App.ErrWriter, "warning", fmt.Sprintf("the item %q keeps %s that no root reaches", r.arg, count(r.otherBlocks, "block")))
	}
	if err := printPinned(b.c, p); err != nil {
		return err
	}
	if n := len(r.versions); n > 1 && b.c.IsSet("name") { // older versions get the new name together with the newest
		return rename(b.c, b.running, r.versions[:n-1])
	}
	return nil
}
