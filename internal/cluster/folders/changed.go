package folders

import (
	"context"
	"errors"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// ChangedFiles lists the files of a version that changed while they were read. Each can be a mix of old and new.
type ChangedFiles struct {
	Item    string        `json:"item"` // name of the item
	Files   []ChangedFile `json:"files"`
	Unnamed int           `json:"unnamed,omitempty"` // number of further files, whose paths the version has no room for
}

// ChangedFile is one of ChangedFiles.
type ChangedFile struct {
	Path    []byte         `json:"path"`                     // in base64; empty if the version is this file
	Version int            `json:"steady_version,omitempty"` // number of the last version in which the file was steady; missing if none is known
	Pin     api.VersionRef `json:"steady_pin,omitzero"`      // the pin of that version
}

// ChangedReport contains the parameters of ReportChanged.
type ChangedReport struct {
	CID   cid.Cid  `path:"cid"`    // CID of the version
	Owner *string  `query:"owner"` // owner of the pin
	Paths [][]byte `body:"json"`   // paths in the version, in base64
}

// ChangedFiles returns the files of a version that changed while they were read. If owner is nil, all
// pins of the CID count, because they have the same bytes.
func (f *Folders) ChangedFiles(ctx context.Context, k cid.Cid, owner *string) (ChangedFiles, error) {
	pins, err := f.cfg.State.PinsOf(ctx, k)
	var changed pinset.Changed
	i := slices.IndexFunc(pins, func(p pinset.Pin) bool {
		if owner != nil && p.Owner != *owner {
			return false
		}
		changed = f.items.ChangedFiles(ctx, p, item.Caller)
		return !changed.Equal(pinset.Changed{})
	})
	if i < 0 {
		return ChangedFiles{}, err
	}

	p := pins[i]
	it, err := f.cluster.ItemWith(ctx, p)
	out := ChangedFiles{Item: p.Name, Unnamed: changed.Unnamed}
	for _, path := range changed.Paths {
		out.Files = append(out.Files, f.lastSteady(ctx, it, p, path))
	}
	return out, err
}

// lastSteady finds the last version before p in which a file kept still.
func (f *Folders) lastSteady(ctx context.Context, it pinset.Item, p pinset.Pin, path string) ChangedFile {
	for _, v := range slices.Backward(it.Versions) {
		changed := f.items.ChangedFiles(ctx, v, item.Caller)
		mayBeMixed := changed.Unnamed > 0 || slices.Contains(changed.Paths, path)
		if mayBeMixed || pinset.CompareVersions(v, p) >= 0 {
			continue
		}
		if _, err := f.entryOf(ctx, v.CID, path); err == nil {
			return ChangedFile{[]byte(path), v.VersionNumber(), api.RefOf(v)}
		}
	}
	return ChangedFile{Path: []byte(path)}
}

// ReportChanged records that files changed while a client read them for a version.
func (f *Folders) ReportChanged(ctx context.Context, by api.Caller, r ChangedReport) error {
	owner, err := by.Changed(r.Owner)
	if err != nil {
		return err
	}

	_, _, err = f.cluster.ChangePin(ctx, r.CID, owner, func(p pinset.Pin, exists bool) (pinset.Pin, error) {
		if !exists {
			return p, pinset.NotPinned(r.CID)
		}
		changed := p.ChangedFiles()
		for _, path := range r.Paths {
			changed.Paths = append(changed.Paths, string(path))
		}
		return p.WithChanged(changed), by.CheckName(p.Name)
	})
	return err
}

// stillChanged returns those changed files of the newest version and of its conflicts that an edit has left at their paths.
// No edit overwrites a file.
func (f *Folders) stillChanged(ctx context.Context, item pinset.Item, edited cid.Cid) pinset.Changed {
	changed := item.Newest().ChangedFiles()
	for _, i := range item.Conflicts {
		changed.Paths = append(changed.Paths, item.Versions[i].ChangedFiles().Paths...)
	}
	changed.Paths = slices.DeleteFunc(changed.Paths, func(path string) bool {
		_, err := f.entryOf(ctx, edited, path)
		return errors.Is(err, pinset.ErrNoSuchPath)
	})
	return changed
}
