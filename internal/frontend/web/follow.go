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
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/storage/folder"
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
	Earlier    string // name of the source, if an earlier computer has followed a folder of this name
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

func homeFolder() string {
	home, err := os.UserHomeDir()
	if err != nil {
		return string(filepath.Separator)
	}
	return home
}

// typedFolder returns the full path of a folder. A relative one begins in the home folder.
func typedFolder(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(homeFolder(), strings.TrimPrefix(path, "~"))
}

// hasHome reports whether a folder is the home folder, or contains it.
func hasHome(path string) bool {
	below, err := filepath.Rel(path, homeFolder())
	return err == nil && filepath.IsLocal(below)
}

// followPage shows the chooser. It begins in the user's home folder.
func (s *Server) followPage(r *http.Request, v *view) (string, error) {
	d := &followData{Here: folderAt(typedFolder(r.FormValue("folder")))}
	for at := d.Here.Path; filepath.Dir(at) != at; at = filepath.Dir(at) {
		d.Above = slices.Insert(d.Above, 0, folderAt(filepath.Dir(at)))
	}

	d.HasHome = hasHome(d.Here.Path)
	if err := d.list(); err != nil {
		d.Unreadable = v.problem("", err)
	}

	all, err := s.API.Get(r.Context(), follow.List)
	d.FollowedAs = followedAs(all, d.Here.Path)
	if i := slices.IndexFunc(all, follow.SourceRequest{Source: d.Here.Path}.Continues); i >= 0 {
		d.Earlier = all[i].Name
	}

	v.Title = "Follow a folder"
	v.Data = d
	return "follow", err
}

// list reads the open folder. The chooser shows no hidden entries.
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
		case folder.IsHidden(e):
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
func followedAs(all []follow.Source, path string) string {
	for _, source := range all {
		if isWatched(source) && source.Kind == follow.KindFolder && source.Path == path {
			return source.Name
		}
	}
	return ""
}

// followFolder follows the folder in the form. A long first pass goes on after the response.
func (s *Server) followFolder(r *http.Request) (*notice, error) {
	path := filepath.Clean(r.PostForm.Get("folder"))
	if !filepath.IsAbs(path) || strings.HasPrefix(path, "/ipns/") { // s.API also follows other kinds of sources
		return nil, pinset.Invalid("choose a folder of this computer")
	}

	all, err := s.API.Get(r.Context(), follow.List)
	if err != nil {
		return nil, err
	}
	if name := followedAs(all, path); name != "" {
		return &notice{Text: "Already following " + isolate(name)}, nil
	}

	request := follow.SourceRequest{Source: path, Name: strings.TrimSpace(r.PostForm.Get("name")), NewVersion: r.PostForm.Has("continue")}
	request.Private = chosenPrivacy(r)
	if r.PostForm.Get("readers") == "private" {
		request.Readers = chosenReaders(r)
	} else if r.PostForm.Has("reader") {
		return nil, pinset.Invalid("you have ticked readers, but all members could read this folder").WithHint("under “Who can read it”, choose “Private”")
	}
	if r.PostForm.Get("readers") == withoutKeptBack {
		request.KeptBack = new(false)
	}
	if r.PostForm.Has("accept") {
		request.Folder.Accept = new(true)
	}
	chooseHidden(r, &request)
	if slices.ContainsFunc(all, request.Continues) { // this form has promised not to change the folder
		return nil, pinset.Errorf(pinset.KindConflict, "your earlier computer has followed a folder of this name").
			WithHint("bring its files back on the page Sources, or choose another name")
	}
	return s.startFollowing(request, "", "Following "+isolate(folderAt(path).Name))
}

// chooseHidden gives a request the choice in the field "hidden".
func chooseHidden(r *http.Request, request *follow.SourceRequest) {
	switch folder.HiddenFiles(r.PostForm.Get("hidden")) {
	case folder.NoSecrets:
		request.NoSecrets = true
	case folder.AllHidden:
		request.Folder.Hidden = new(true)
	case folder.NoHidden:
		request.Folder.Hidden = new(false)
	}
}

// startFollowing adds a folder, and says done if that ends soon. For earlier, see firstPass.
func (s *Server) startFollowing(request follow.SourceRequest, earlier, done string) (*notice, error) {
	result := s.firstPasses.start(request.Source, earlier, func(ctx context.Context) error {
		_, err := s.API.Call(ctx, follow.Add, api.BodyOf(request))
		switch {
		case errors.Is(err, pinset.ErrHiddenFiles), errors.Is(err, pinset.ErrSecrets):
			return pinset.Errorf(pinset.KindConflict, "%s", pinset.Message(err)).WithHint("under “Hidden files”, choose whether to keep them")
		case errors.Is(err, pinset.ErrOneKey):
			return pinset.Errorf(pinset.KindRefused, "%s", pinset.Message(err)).WithHint("%s", pinset.DoKeyPrint)
		case errors.Is(err, pinset.ErrMayBePrivate):
			return pinset.Errorf(pinset.KindConflict, "%s", pinset.Message(err)).WithHint("under “Who can read it”, choose what becomes of that. To store another file system in a plain item, use the command line")
		case errors.Is(err, pinset.ErrClosedWithdrawals):
			return pinset.Errorf(pinset.KindConflict, "%s", pinset.Message(err)).WithHint("give this computer your sheet: %s", pinset.DoKeyAdd.With("FILE"))
		case errors.Is(err, pinset.ErrOtherFolder):
			return pinset.Errorf(pinset.KindConflict, "%s", pinset.Message(err)).WithHint("choose another name, or tick “Continue the item of this name”")
		}
		return err
	})
	select {
	case <-time.After(quickPass):
		return nil, nil
	case err := <-result:
		s.firstPasses.forget(request.Source)
		return &notice{Text: done}, err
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
	Earlier string // name of the source, if its files are brought back first
	Err     error  // nil while it runs
	cancel  context.CancelFunc
}

// RetryURL returns the address of the form that has started the pass.
func (p firstPass) RetryURL() string {
	if p.Earlier != "" {
		return bringBackURL(p.Earlier)
	}
	return p.URL()
}

// start runs a pass in the background, and sends its result to the channel. If the folder is being
// read already, that pass goes on, and the channel is nil.
func (f *firstPasses) start(path, earlier string, run func(context.Context) error) <-chan error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.ContainsFunc(f.all, func(p *firstPass) bool { return p.Path == path && p.Err == nil }) {
		return nil
	}

	ctx, cancel := context.WithCancel(context.Background())
	pass := &firstPass{diskFolder: folderAt(path), Earlier: earlier, cancel: cancel}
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

// pathOf returns the folder into which the files of a source were last being brought back, or "".
func (f *firstPasses) pathOf(source string) (path string) {
	for _, p := range f.list() {
		if p.Earlier == source {
			path = p.Path
		}
	}
	return path
}

// endedAfter reports whether a pass has ended after the given time.
func (f *firstPasses) endedAfter(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ended.After(t)
}

// Explain returns what the page says about an error that belongs to no form.
func (v *view) Explain(err error) *problem { return v.problem("", err) }
