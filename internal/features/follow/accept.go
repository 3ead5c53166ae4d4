package follow

import (
	"cmp"
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// AcceptRequest says what happens to files in an inbox. It names each file, so that none is saved which nobody has seen.
type AcceptRequest struct {
	Name    string   `json:"name"`              // of the source
	Save    []string `json:"save,omitempty"`    // IDs of the files to save in the folder
	Decline []string `json:"decline,omitempty"` // IDs of the files that may go to the trash
	Risky   bool     `json:"risky,omitempty"`   // the yes to a refusal with the cause risky-files
}

// MaxJSONBytes lets a request name about half a million files.
func (AcceptRequest) MaxJSONBytes() int64 { return 16 << 20 }

// InboxQuery contains the parameters of ListInbox.
type InboxQuery struct {
	Name string `path:"name"` // name of the source
}

// ListInbox lists the files that members have sent for a folder.
func (f *Follower) ListInbox(ctx context.Context, q InboxQuery) ([]InboxFile, error) {
	s, err := f.named(ctx, q.Name)
	if err != nil {
		return nil, err
	}
	in, err := s.readInbox(ctx)
	if err == nil && len(in.drops) == 0 {
		err = in.unread
	}
	return in.list(), err
}

// Accept saves files of an inbox in their folder, and scans it. It returns all files that the inbox had.
func (f *Follower) Accept(ctx context.Context, r AcceptRequest) ([]InboxFile, error) {
	s, err := f.named(ctx, r.Name)
	if err == nil {
		err = s.checkWatchedHere("accept files for")
	}
	if err != nil {
		return nil, err
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}

	result := make(chan []InboxFile, 1)
	err = s.ask(ctx, unlock, func(ctx context.Context) error {
		in, err := f.source(s.name, s.def).readInbox(ctx)
		if err == nil {
			err = in.accept(ctx, r)
		}
		files := in.list()
		err = cmp.Or(err, in.finish(ctx))
		for i, now := range in.list() {
			if files[i].State != FileDeclined {
				files[i] = now
			}
		}
		result <- files
		return err
	})
	if err != nil {
		return nil, err
	}
	return <-result, nil
}

func (in *inbox) accept(ctx context.Context, r AcceptRequest) error {
	wanted := map[string]InboxState{}
	for _, id := range r.Decline {
		wanted[id] = FileDeclined
	}
	for _, id := range r.Save {
		wanted[id] = FileSaved
	}

	var chosen []InboxFile
	var risky []string
	for _, f := range in.files {
		if wanted[f.ID] == FileSaved {
			chosen = append(chosen, f)
		}
		if wanted[f.ID] == FileSaved && f.IsRisky && in.stateOf(f) == FileWaiting {
			risky = append(risky, f.Path)
		}
	}
	if len(risky) > 0 && !r.Risky {
		return pinset.Errorf(pinset.KindConflict, "hidden files and symbolic links can change what programs do on this computer: %s", listFiles(risky)).
			WithCause(pinset.ErrRiskyFiles).WithHint("to save them, add --hidden")
	}

	saved, err := in.save(ctx, chosen)
	if saved > 0 {
		err = cmp.Or(err, in.pass(ctx, false))
	}
	if err != nil || len(r.Decline) == 0 || len(in.drops) == 0 {
		return cmp.Or(err, in.unread)
	}

	for _, f := range in.files {
		if r := in.receipts[f.ID]; wanted[f.ID] == FileDeclined && r.State != FileSaved {
			in.receipts[f.ID] = receipt{State: FileDeclined}
		}
	}
	return in.saveReceipts()
}

// save writes those of some files to the folder that still wait, as long as the disk keeps its reserve. It returns their number.
func (in *inbox) save(ctx context.Context, files []InboxFile) (saved int, err error) {
	files = slices.DeleteFunc(files, func(f InboxFile) bool { return in.stateOf(f) != FileWaiting })
	if len(files) == 0 {
		return 0, nil
	}
	if entries, _ := os.ReadDir(in.at.Path); len(entries) == 0 { // the files would land on the disk below the mount point
		return 0, pinset.NotFound("the folder %s is missing or empty", in.at.Path).WithHint(mountHint)
	}

	for _, drop := range in.drops {
		batch, noRoom := in.fitting(slices.DeleteFunc(slices.Clone(files), func(f InboxFile) bool { return f.drop.Key() != drop.Key() }))
		err = cmp.Or(err, noRoom)
		for number := 1; len(batch) > 0; number++ {
			written, taken, saveErr := in.saveAs(ctx, batch, number)
			batch, saved, err = taken, saved+written, cmp.Or(err, saveErr)
		}
	}
	if saved == 0 {
		return 0, err
	}
	in.current = Scan{} // that version is from before
	return saved, cmp.Or(in.saveReceipts(), err)
}

// fitting returns the files that leave the reserve of the folder's disk free, and an error if there are others.
func (in *inbox) fitting(files []InboxFile) (fit []InboxFile, err error) {
	const entryCost = 16 << 10 // bytes for a file and its folders, besides its content
	free, err := disk.Free(in.at.Path)
	if err != nil {
		return nil, err
	}

	room := free - min(free, in.cfg.Reserve)
	for _, f := range files {
		if f.Size > room || entryCost > room-f.Size {
			err = pinset.NoSpace("%q needs %s, and the disk of the folder must keep %s free", f.Path, pinset.FormatSize(f.Size), pinset.FormatSize(in.cfg.Reserve)).
				WithHint("free some space on that disk")
			continue
		}
		room -= f.Size + entryCost
		fit = append(fit, f)
	}
	return fit, err
}

// saveAs tries to save the files of one drop with a number in their names. It returns those for which that name is taken.
func (in *inbox) saveAs(ctx context.Context, files []InboxFile, number int) (saved int, taken []InboxFile, failed error) {
	targets := map[string]InboxFile{}
	var wanted []save.File
	for _, f := range files {
		at := in.freeFolders(path.Dir(f.Path))
		at = path.Join(at, unixfs.Numbered(path.Base(f.Path), number))
		_, isTaken := targets[at]
		switch old, err := os.Lstat(in.onDisk(at)); {
		case !filepath.IsLocal(path.Join("folder", path.Dir(f.Path))) || path.Clean("/"+f.Path) != "/"+f.Path || isBelow(in.onDisk(at), in.cfg.DataDir):
			failed = pinset.Invalid("%q cannot be saved in this folder", f.Path).WithHint("decline it")
		case isTaken || err == nil && old.Mode().Type()&^os.ModeSymlink != 0:
			taken = append(taken, f)
		default:
			targets[at] = f
			link := f.file.Link
			link.Name, link.Mode = at, 0 // nobody sends a program, or a file that she cannot read
			wanted = append(wanted, save.File{Link: api.NewLink(link)})
		}
	}

	ctx, cancel := context.WithCancel(item.FromMembers.Context(ctx))
	defer cancel()
	source := newFolders{save.FromDAG(in.cfg.Reader(ctx, files[0].drop.CID))}
	result, err := save.Files(ctx, source, wanted, in.at.Path, save.Options{OnlyLacking: true, IsForeign: true})
	if err != nil { // the next attempt recognises the files that are there
		return 0, nil, err
	}

	for at, f := range targets {
		onDisk := result.PathOf(in.onDisk(at))
		i := slices.IndexFunc(result.Problems, func(p save.Problem) bool { return isBelow(onDisk, p.Path) || isBelow(in.onDisk(at), p.Path) })
		switch {
		case i >= 0:
			failed = pinset.Errorf(pinset.KindConflict, "%q was not saved: %s", f.Path, result.Problems[i].Reason)
		case slices.Contains(result.Differing, onDisk), slices.Contains(result.Differing, in.onDisk(at)):
			taken = append(taken, f)
		default:
			as, _ := filepath.Rel(in.at.Path, onDisk) // it is below
			in.receipts[f.ID] = receipt{State: FileSaved, As: filepath.ToSlash(as)}
			saved++
		}
	}
	return saved, taken, failed
}

func (in *inbox) onDisk(at string) string { return filepath.Join(in.at.Path, filepath.FromSlash(at)) }

func isBelow(path, dir string) bool {
	const separator = string(filepath.Separator)
	return dir != "" && strings.HasPrefix(path+separator, dir+separator)
}

// freeFolders gives a number to each folder of a path whose name a file or a symbolic link has.
func (in *inbox) freeFolders(dir string) (at string) {
	for name := range strings.SplitSeq(dir, "/") {
		for number := 1; ; number++ {
			next := path.Join(at, unixfs.Numbered(name, number))
			if old, err := os.Lstat(in.onDisk(next)); err != nil || old.IsDir() || next == "." {
				at = next
				break
			}
		}
	}
	return at
}

// newFolders is a save.Source whose folders have the permissions and the date of new ones.
type newFolders struct{ save.Source }

func (newFolders) Stat(context.Context, string) (api.Link, error) { return api.Link{Dir: true}, nil }
