package listfolder

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// ReportName is the name of the report in the folder of a list.
const ReportName = "report.csv"

const parallelRows = 8 // number of rows whose first blocks are read at the same time

// folder is a list as it was at one time.
type folder struct {
	api    *restclient.Client
	asCARs bool
	files  []file
	names  names
	report api.Link
	size   uint64

	mu        sync.Mutex
	described map[string]api.Link // by name
}

func newFolder(c *restclient.Client, rows iter.Seq2[lists.Row, error], asCARs bool) (*folder, error) {
	f := &folder{api: c, asCARs: asCARs, described: map[string]api.Link{}}
	var all []lists.Row
	var report bytes.Buffer
	err := lists.WriteCSV(&report, func(yield func(lists.Row, error) bool) {
		for row, err := range rows {
			all = append(all, row)
			if row.Readable {
				f.size += row.Bytes
			}
			if !yield(row, err) {
				return
			}
		}
	})
	if err != nil {
		return nil, err
	}

	f.files, f.names = nameRows(all)
	f.report = api.Link{Name: ReportName, Size: uint64(report.Len()), Content: report.Bytes(), IsReport: true}
	f.size += f.report.Size
	return f, nil
}

// Describe returns the entries for some rows of a list. After an error, the others are still valid.
func Describe(ctx context.Context, c *restclient.Client, rows []lists.Row) ([]api.Link, error) {
	f := &folder{api: c, described: map[string]api.Link{}}
	f.files, f.names = nameRows(rows)
	return f.describeAll(ctx, f.files)
}

func (f *folder) list(ctx context.Context, yield func(api.Link, error) bool) {
	for some := range slices.Chunk(f.files, 8*parallelRows) {
		links, err := f.describeAll(ctx, some)
		if err != nil {
			yield(api.Link{}, err)
			return
		}
		for _, l := range links {
			if !yield(l, nil) {
				return
			}
		}
	}
	yield(f.report, nil)
}

// find returns the entry with a name. It fails for a missing one.
func (f *folder) find(ctx context.Context, name string) (api.Link, error) {
	l, ok := f.recall(name)
	if !ok {
		candidates := slices.DeleteFunc(slices.Clone(f.files), func(e file) bool { return !strings.HasPrefix(name, e.name) })
		if _, err := f.describeAll(ctx, candidates); err != nil {
			return l, err
		}
		l, ok = f.recall(name)
	}

	switch {
	case !ok:
		return l, pinset.NotFound("the list has no file %q", name)
	case l.Missing:
		return l, pinset.NotFound("%s: %s", name, l.Reason)
	}
	return l, nil
}

func (f *folder) recall(name string) (api.Link, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l, ok := f.described[name]
	return l, ok
}

func (f *folder) describeAll(ctx context.Context, files []file) ([]api.Link, error) {
	links := make([]api.Link, len(files))
	var g errgroup.Group
	g.SetLimit(parallelRows)
	for i, e := range files {
		g.Go(func() error {
			l, extension, err := f.describe(ctx, e)
			if ctx.Err() != nil || pinset.KindOf(err) == pinset.KindUnavailable {
				return cmp.Or(ctx.Err(), err)
			}
			if err != nil { // a stranger's damaged block must not hide the other rows
				l = api.Link{Missing: true, Reason: pinset.Message(err)}
			}

			l.CID = e.CID
			l.Name = f.names.withExtension(e, extension)
			links[i] = l

			f.mu.Lock()
			defer f.mu.Unlock()
			f.described[l.Name] = l
			return nil
		})
	}
	return links, g.Wait()
}

// describe reads the beginning of a row. It also returns the extension that its name needs, if any.
func (f *folder) describe(ctx context.Context, e file) (_ api.Link, extension string, err error) {
	if !e.Readable {
		if e.Copies > 0 {
			return api.Link{Missing: true, Reason: "no copy online"}, "", nil
		}
		return api.Link{Missing: true, Reason: e.State.Words()}, "", nil
	}

	car := api.Link{Size: e.Bytes, AsCAR: true}
	k, err := cid.Decode(e.CID)
	lacksContent := e.Direct && err == nil && k.Type() != cid.Raw
	if f.asCARs || lacksContent {
		return car, ".car", nil
	}

	l, err := f.api.Stat(ctx, e.CID)
	switch {
	case restclient.IsOtherData(err):
		return car, ".car", nil
	case err != nil, l.Dir, len(l.Target) > 0:
		return l, "", err
	}

	extension, err = e.missingExtension(ctx, f.api)
	return l, extension, err
}

// FileName returns a safe name for a row that is a file. It can lack the extension if the file cannot be read.
func FileName(ctx context.Context, c *restclient.Client, row lists.Row) string {
	files, _ := nameRows([]lists.Row{row})
	extension, _ := files[0].missingExtension(ctx, c)
	return files[0].name + extension
}

// missingExtension returns "" if the name has an extension, and otherwise that of the path or the content.
func (e file) missingExtension(ctx context.Context, c *restclient.Client) (string, error) {
	if extensionOf(e.name) != "" {
		return "", nil
	}
	if extension := extensionOf(e.Address); extension != "" {
		return extension, nil
	}

	body, _, err := c.Preview(ctx, e.CID)
	if err != nil {
		return "", err
	}
	defer body.Close()
	head, err := io.ReadAll(io.LimitReader(body, headSize))
	if err != nil {
		return "", err
	}
	return extensionFor(head), nil
}
