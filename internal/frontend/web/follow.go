package web

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/pinset"
)

// followPath begins the paths of all routes that list or follow folders of this computer. Server.private
// refuses them unless mayReadFolders allows it.
const followPath = "/web/follow"

const (
	maxFolders = 500 // number of folders that the chooser lists

	// quickPass is how long the form waits for the first pass, so that an error such as an empty
	// folder appears next to it.
	quickPass = 2 * time.Second
)

// followData describes the folder that is open in the chooser.
type followData struct {
	Here       diskFolder
	Above      []diskFolder // the outermost first
	Inside     []diskFolder
	More       int // number of folders that Inside leaves out
	Files      int
	HasHome    bool // whether the folder is the home folder or contains it, and so has all private files
	Unreadable *problem
	FollowedAs string // name of the source, if the archive follows this folder already
}

// diskFolder is a folder of this computer.
type diskFolder struct{ Name, Path string }

func folderAt(path string) diskFolder {
	if filepath.Dir(path) == path { // the base of C:\ would lack the drive
		return diskFolder{path, path}
	}
	return diskFolder{filepath.Base(path), path}
}

// URL returns the address of the folder in the chooser.
func (f diskFolder) URL() string { return followPath + "?" + url.Values{"folder": {f.Path}}.Encode() }

// followPage shows the chooser. It begins in the user's home folder.
func (s *Server) followPage(r *http.Request, v *view) (string, error) {
	home, err := os.UserHomeDir()
	if err != nil {
		home = string(filepath.Separator)
	}
	path := r.FormValue("folder")
	if !filepath.IsAbs(path) {
		path = filepath.Join(home, strings.TrimPrefix(path, "~"))
	}

	d := &followData{Here: folderAt(filepath.Clean(path))}
	for at := d.Here.Path; filepath.Dir(at) != at; at = filepath.Dir(at) {
		d.Above = slices.Insert(d.Above, 0, folderAt(filepath.Dir(at)))
	}

	below, err := filepath.Rel(d.Here.Path, home)
	d.HasHome = err == nil && filepath.IsLocal(below)
	if err := d.list(); err != nil {
		d.Unreadable = v.problem("", err)
	}

	d.FollowedAs, err = s.followedAs(r.Context(), d.Here.Path)
	v.Title, v.Data = "Follow a folder", d
	return "follow", err
}

// list reads the open folder. Like a pass, it leaves out hidden entries.
func (d *followData) list() error {
	entries, err := os.ReadDir(d.Here.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return pinset.NotFound("this folder does not exist").WithHint("if it is on another disk, connect that disk")
	case errors.Is(err, fs.ErrPermission):
		return pinset.Forbidden("pinfold may not read this folder")
	case err != nil:
		return err
	}

	for _, e := range entries {
		path := filepath.Join(d.Here.Path, e.Name())
		switch {
		case strings.HasPrefix(e.Name(), "."):
		case e.IsDir(), !e.Type().IsRegular() && leadsToFolder(path):
			d.Inside = append(d.Inside, folderAt(path))
		default:
			d.Files++
		}
	}

	slices.SortStableFunc(d.Inside, func(a, b diskFolder) int { return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	if len(d.Inside) > maxFolders {
		d.More = len(d.Inside) - maxFolders
		d.Inside = d.Inside[:maxFolders]
	}
	return nil
}

func leadsToFolder(link string) bool {
	info, err := os.Stat(link)
	return err == nil && info.IsDir()
}

// followedAs returns the name of the source under which this peer watches a folder, or "".
func (s *Server) followedAs(ctx context.Context, path string) (string, error) {
	all, err := client.Get(ctx, s.API, follow.List)
	for _, source := range all {
		if isWatched(source) && source.Kind == follow.KindFolder && source.Path == path {
			return source.Name, nil
		}
	}
	return "", err
}

// followFolder follows the folder in the form. A long first pass goes on after the response.
func (s *Server) followFolder(r *http.Request) (*notice, error) {
	path := filepath.Clean(r.PostForm.Get("folder"))
	if !filepath.IsAbs(path) || strings.HasPrefix(path, "/ipns/") { // s.API also follows other kinds of sources
		return nil, pinset.Invalid("choose a folder of this computer")
	}

	name, err := s.followedAs(r.Context(), path)
	if err != nil {
		return nil, err
	}
	if name != "" { // adding it again would reset its options, such as the files to leave out
		return &notice{Text: "Already following " + isolate(name)}, nil
	}

	request := follow.SourceRequest{Source: path, Name: strings.TrimSpace(r.PostForm.Get("name"))}
	result := s.firstPasses.start(path, func(ctx context.Context) error {
		_, err := client.Call(ctx, s.API, follow.Add, api.BodyOf(request))
		return err
	})
	select {
	case <-time.After(quickPass):
		return nil, nil
	case err := <-result:
		s.firstPasses.forget(path)
		return &notice{Text: "Following " + isolate(folderAt(path).Name)}, err
	}
}

// cancelFirstPass stops a first pass, or removes the error of one that has failed.
func (s *Server) cancelFirstPass(r *http.Request) (*notice, error) {
	s.firstPasses.forget(r.PostForm.Get("folder"))
	return nil, nil
}

// firstPasses contains the folders whose first pass is running or has failed. The API lists a source
// only after that pass, and forgets it if the request ends earlier. The pass can take hours, so its
// request must not belong to a browser. It ends when the peer closes its API.
type firstPasses struct {
	mu    sync.Mutex
	all   []*firstPass
	ended time.Time // when the latest one has ended
}

type firstPass struct {
	diskFolder
	Err    error // nil while it runs
	cancel context.CancelFunc
}

// start runs a pass in the background, and sends its result to the channel. If the folder is being
// read already, that pass goes on, and the channel is nil.
func (f *firstPasses) start(path string, run func(context.Context) error) <-chan error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.ContainsFunc(f.all, func(p *firstPass) bool { return p.Path == path && p.Err == nil }) {
		return nil
	}

	ctx, cancel := context.WithCancel(context.Background())
	pass := &firstPass{diskFolder: folderAt(path), cancel: cancel}
	f.all = slices.DeleteFunc(f.all, func(p *firstPass) bool { return p.Path == path })
	f.all = append(f.all, pass)

	result := make(chan error, 1)
	go func() {
		defer cancel()
		err := run(ctx)
		f.finish(pass, err)
		result <- err
	}()
	return result
}

func (f *firstPasses) finish(pass *firstPass, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ended = time.Now()
	pass.Err = err
	if err == nil {
		f.all = slices.DeleteFunc(f.all, func(p *firstPass) bool { return p == pass })
	}
}

// forget cancels the pass of a folder, and removes it from the list.
func (f *firstPasses) forget(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.all, func(p *firstPass) bool { return p.Path == path }); i >= 0 {
		f.all[i].cancel()
		f.all = slices.Delete(f.all, i, i+1)
	}
}

func (f *firstPasses) list() (out []firstPass) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.all {
		out = append(out, *p)
	}
	return out
}

// endedAfter reports whether a pass has ended after the given time.
func (f *firstPasses) endedAfter(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ended.After(t)
}

// Explain returns what the page says about an error that belongs to no form.
func (v *view) Explain(err error) *problem { return v.problem("", err) }
