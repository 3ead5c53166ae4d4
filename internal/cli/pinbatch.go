package cli

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipfs/boxo/files"
	car "github.com/ipld/go-car/v2"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// pinBatch pins the arguments of pin add. One that is bad, dead or slow does not stop the others.
type pinBatch struct {
	c         *cli.Context
	running   *restclient.Client
	options   url.Values
	selection selection

	named  map[string]bool // what the tasks so far pin
	pinned []string        // the addresses that were printed
}

// pinRequest is one CID or path that an argument stands for.
type pinRequest struct {
	pinTarget
	arg      string
	imported bool // whether it is the root of a CAR file

	otherBlocks int // see api.Added
}

func (b *pinBatch) pinAll() error {
	args, err := allArguments(b.c)
	if err != nil {
		return err
	}
	b.named = map[string]bool{}

	// An argument is an address, or else the name of a pin, or else a CAR file.
	var tasks []task
	var cars []string
	firstCAR := 0
	for _, arg := range args {
		to, err := findPinTarget(b.c, b.running, b.selection, arg, b.onlyRenames())
		if err == nil {
			tasks = append(tasks, b.task(pinRequest{pinTarget: to, arg: arg}))
			continue
		}
		if info, missing := os.Stat(arg); pinset.KindOf(err) == pinset.KindNotFound && missing == nil && info.Mode().IsRegular() {
			err = checkCAR(b.c.Context, arg)
		}
		if err != nil {
			tasks = append(tasks, failedTask(arg, err))
			continue
		}

		if len(cars) == 0 {
			firstCAR = len(tasks)
		}
		cars = append(cars, arg)
	}

	// CAR files are imported together, because one can have blocks that another needs.
	if len(cars) > 0 {
		requests, err := b.importCARs(cars)
		var imported []task
		for _, r := range requests {
			imported = append(imported, b.task(r))
		}
		if err != nil {
			imported = append(imported, failedTask("import", err))
		}
		tasks = slices.Insert(tasks, firstCAR, imported...)
	}

	err = runTasks(b.c, b.running, "pinning", tasks)
	b.printNext()
	return err
}

func (b *pinBatch) printNext() {
	switch {
	case len(b.pinned) == 0 || b.c.Bool("json"):
	case len(b.pinned) == 1:
		fmt.Fprintln(b.c.App.ErrWriter, advise(b.c, "next: %s", pinset.DoStatus.With(b.pinned[0])))
	default:
		fmt.Fprintln(b.c.App.ErrWriter, advise(b.c, "next: %s", pinset.DoStatus))
	}
}

// checkCAR returns an error unless a file begins like a CAR file.
func checkCAR(ctx context.Context, name string) error {
	f, err := openFile(name)
	if err != nil {
		return err
	}
	defer f.Close()

	if _, err := car.NewBlockReader(wait.Reader(ctx, f)); err != nil {
		return pinset.Invalid("%s is not a CAR file: %w", name, err).WithHint("to keep it as a file: %s", pinset.DoAdd.With(shell.Quote(name)))
	}
	return nil
}

// importCARs sends CAR files to the peer, which pins what they contain. It returns a request for each
// of these pins, also after an error.
func (b *pinBatch) importCARs(names []string) (requests []pinRequest, err error) {
	options, err := pinAddOptions(b.c, b.running)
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

func (b *pinBatch) task(r pinRequest) task {
	var p api.Pin
	var copies pinset.Summary
	t := task{arg: r.arg}
	t.send = func() (err error) {
		if p, err = b.send(r); err == nil && b.c.String("wait") == "pinned" {
			copies, _ = b.running.Status(b.c.Context, p.CID, false) // the wait has succeeded, and a token may not be allowed to read
		}
		return err
	}
	t.print = func() error {
		warnIfShort(b.c, copies)
		return b.print(r, p)
	}
	t.watch = func() func() { return watchPin(b.c, b.running, r.path) }

	switch {
	case b.named[r.path]:
		t.pace = inTurn
	case strings.Contains(r.path, "/") || b.c.IsSet("wait"):
		t.pace = slow
	}
	b.named[r.path] = true
	return t
}

func (b *pinBatch) send(r pinRequest) (api.Pin, error) {
	options := r.options(b.options)
	if strings.Contains(r.path, "/") {
		options.Set("lookup", "true")
	}
	if r.otherBlocks > 0 {
		options.Set("name", r.arg)
	}
	if !options.Has("name") || len(r.versions) == 0 && !b.isAddedItem(r) {
		return b.running.PinWith(b.c.Context, r.path, options)
	}
	return b.rename(r, options)
}

// isAddedItem reports whether a CID and --owner name a version of an added file or folder. These share one name.
func (b *pinBatch) isAddedItem(r pinRequest) bool {
	if b.selection.owner == nil || r.imported {
		return false
	}
	found, err := b.running.Call(b.c.Context, items.Resolve, items.ResolveQuery{Ref: b.selection.ref(r.arg)})
	return err == nil && len(found.Versions) == 1 && found.Versions[0].IsPersonal()
}

// rename gives all versions of an item their new name in one request, and the newest one the other options.
func (b *pinBatch) rename(r pinRequest, options url.Values) (p api.Pin, err error) {
	act := items.Act{Action: items.Rename, Items: []items.Ref{b.selection.ref(r.arg)}, Name: options.Get("name")}
	act.Items[0].AllVersions = len(r.versions) == 0
	plan, err := b.running.Call(b.c.Context, items.PlanAct, api.BodyOf(act))
	if err != nil {
		return p, err
	}
	if !b.onlyRenames() {
		options.Del("name")
		if p, err = b.running.PinWith(b.c.Context, r.path, options); err != nil {
			return p, err
		}
	}

	act.Answer = plan.Answer
	changed := p.Changed
	_, err = forEach(b.running.Stream(b.c.Context, items.DoAct, api.BodyOf(act)), func(d items.Done) error {
		p.Pin = d.Pin.Pin
		p.Changed = slices.Concat(d.Pin.Changed, changed)
		return nil
	})
	return p, err
}

// onlyRenames reports whether --name is the only option, besides those that each request has.
func (b *pinBatch) onlyRenames() bool {
	return b.options.Has("name") && len(b.options) == 3 && b.options.Get("mode") == pinset.Recursive.String()
}

func (b *pinBatch) print(r pinRequest, p api.Pin) error {
	if r.imported {
		p.Changed = nil // the import has just made the pin
	}
	if r.imported && p.Size == 0 && p.Mode == pinset.Recursive { // the import measures each complete DAG
		printProblem(b.c.App.ErrWriter, "warning", fmt.Sprintf("%s lacks blocks. The members keep those that it has, and search for the rest", oneLine(r.arg)))
	}
	if r.otherBlocks > 0 {
		printProblem(b.c.App.ErrWriter, "warning", fmt.Sprintf("the item %q keeps %s that no root reaches", r.arg, count(r.otherBlocks, "block")))
	}

	b.pinned = append(b.pinned, shownAddress(p.Pin))
	return printPinned(b.c, p)
}
