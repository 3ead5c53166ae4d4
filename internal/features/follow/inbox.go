package follow

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The inbox of a folder has the files that writers have sent for it; see pinset.Drop. A drop stays until a safe version
// has each of its files, or the follower has declined it. Only accept.go writes to the folder.

// Inbox describes the drops of a folder.
type Inbox struct {
	Text  string           `json:"text"` // such as "3 files from Bob wait for Alice"
	Drops []api.VersionRef `json:"drops"`
}

// InboxFile is a file in a drop.
type InboxFile struct {
	ID      string         `json:"id"`
	Path    string         `json:"path"` // in the folder
	Size    uint64         `json:"size"`
	From    string         `json:"from"` // name of the member
	Drop    api.VersionRef `json:"drop"`
	IsRisky bool           `json:"risky,omitempty"`  // whether it is hidden, or a symbolic link
	Target  string         `json:"target,omitempty"` // of a symbolic link
	State   InboxState     `json:"state"`            // only the follower knows another one than waiting
	SavedAs string         `json:"saved_as,omitempty"`

	file dagwalk.File
	drop pinset.Pin
}

// Remark says what a person should know about the file, besides its path.
func (f InboxFile) Remark() string {
	text := "from " + f.From
	if f.Target != "" {
		text += "; a symbolic link to " + f.Target
	} else if f.IsRisky {
		text += "; hidden"
	}
	if f.SavedAs != "" && f.SavedAs != f.Path {
		text += "; saved as " + f.SavedAs
	}
	if f.State == FileLeftOut {
		text += "; in your folder, but not in its backup, as if your patterns leave it out"
	}
	return text
}

// InboxState says how far a file has come.
type InboxState string

const (
	FileWaiting  InboxState = "waiting"  // the follower has not decided
	FileSaved    InboxState = "saved"    // it is in the folder, and waits for a safe version
	FileLeftOut  InboxState = "left-out" // it was saved, but the scan after that has not found it
	FileDeclined InboxState = "declined" // it goes to the trash with its drop
)

// receipt is what the follower remembers of a file in a drop.
type receipt struct {
	State   InboxState
	As      string  // its path in the folder
	Version cid.Cid // the latest one that has it
	Checked cid.Cid // the last one that was searched for it
}

// receipts are by InboxFile.ID. They outlast their drop, because somebody can restore that.
type receipts map[string]receipt

// receiptsPath names the item, because its source can get another name.
func (s source) receiptsPath(item pinset.ItemID) string {
	return filepath.Join(s.local.dir, item.String()+".inbox")
}

// inbox is the state of the drops at one time.
type inbox struct {
	source
	newest   pinset.Pin
	drops    []pinset.Pin
	files    []InboxFile
	receipts receipts
	unread   error // why the files of a drop are missing
}

func (s source) hasInbox() bool { return s.def.kind() == KindFolder && !s.isPrivate() }

// setOthersAside moves to the inbox what has come into the item in other ways than from the folder. root is the version
// of this pass, or undefined if that is not known yet. The backup goes on after an error; see source.intent.
func (p *folderPass) setOthersAside(ctx context.Context, root cid.Cid) {
	p.setAside = nil
	if !p.hasInbox() {
		return
	}
	it, err := p.cfg.Items.Open(ctx, pinset.ItemKey{ID: p.itemID(p.versions)}, item.Access{})
	if err != nil || len(it.Versions) == 0 {
		return
	}

	folder := item.ParseFolder(p.at.From)
	for _, side := range it.Sides() {
		if side.Owner == p.owner() {
			continue
		}
		if isUnchanged := isRoot(p.newest(), root); isUnchanged && it.OwnIn(side, folder).IsAll { // what she has added by hand stays on top
			continue
		}
		if err := p.cfg.Folders.SetAside(ctx, it.Item, side, folder, root); err != nil {
			p.cfg.Log.Warn("cannot move the files of others to the inbox, so they stay in their version", "source", p.name, "err", err)
			continue
		}
		p.setAside = append(p.setAside, side)
	}
}

// findInbox finds the drops and the receipts, and reads no data.
func (s source) findInbox(ctx context.Context) (*inbox, error) {
	in := &inbox{source: s, receipts: receipts{}}
	if !s.hasInbox() || !pinset.HasAny(ctx, s.cfg.State, pinset.DropPins) {
		return in, nil
	}
	versions, err := s.pins(ctx)
	if err != nil || len(versions) == 0 {
		return in, err
	}

	in.newest = versions[len(versions)-1]
	in.drops, err = pinset.FindDrops(ctx, s.cfg.State, in.newest.ItemKey())
	in.drops = slices.DeleteFunc(in.drops, func(p pinset.Pin) bool { return p.ReplacedBy() != "" })
	if len(in.drops) > 0 {
		stored, _ := os.ReadFile(s.receiptsPath(in.newest.ID()))         // without receipts, the files wait again,
		_ = gob.NewDecoder(bytes.NewReader(stored)).Decode(&in.receipts) // and one that the folder has is not saved twice
	}
	return in, err
}

// readInbox also lists the files. It leaves out withdrawn ones, and the drops that cannot be read.
func (s source) readInbox(ctx context.Context) (*inbox, error) {
	in, err := s.findInbox(ctx)
	if err != nil || len(in.drops) == 0 {
		return in, err
	}

	ctx, cancel := context.WithTimeout(item.FromMembers.Context(ctx), resolveTimeout)
	defer cancel()
	in.drops = slices.DeleteFunc(in.drops, func(drop pinset.Pin) bool {
		all, err := dagwalk.FilesIn(ctx, dagwalk.Tree{DAG: s.cfg.Reader(ctx, drop.CID), Root: drop.CID})
		withdrawn, searchErr := s.cfg.Folders.SearchWithdrawn(ctx, drop)
		if err := cmp.Or(err, searchErr); err != nil {
			in.unread = pinset.Errorf(pinset.KindUnavailable, "the files from %s cannot be read now: %v", s.members.MakerOf(drop), err).
				WithHint("try again when more members are online")
			return true
		}

		for _, f := range all {
			if !withdrawn.Covers(f.Name) {
				in.files = append(in.files, InboxFile{ID: shortHash(drop.ID().String()+f.Name, 12), Path: f.Name, Size: f.Size, From: s.members.MakerOf(drop), Drop: api.RefOf(drop),
					IsRisky: pinset.IsHiddenPath(f.Name) || f.Target != "", Target: f.Target, file: f, drop: drop})
			}
		}
		return false
	})
	return in, nil
}

func (in *inbox) stateOf(f InboxFile) InboxState { return cmp.Or(in.receipts[f.ID].State, FileWaiting) }

// list returns the files with their states.
func (in *inbox) list() []InboxFile {
	all := append([]InboxFile{}, in.files...)
	for i, f := range all {
		all[i].State, all[i].SavedAs = in.stateOf(f), in.receipts[f.ID].As
	}
	return all
}

func (in *inbox) saveReceipts() error {
	var raw bytes.Buffer
	if err := gob.NewEncoder(&raw).Encode(in.receipts); err != nil {
		return err
	}
	return writeLocal(in.receiptsPath(in.newest.ID()), raw.Bytes())
}

// describe returns nil for an empty inbox.
func (in *inbox) describe() *Inbox {
	if len(in.drops) == 0 {
		return nil
	}

	d := &Inbox{}
	var count int
	var senders []string
	for _, drop := range in.drops {
		d.Drops = append(d.Drops, api.RefOf(drop))
		if waiting := int(min(drop.Drop().Files, 1<<30)); waiting > 0 {
			count += waiting
			senders = append(senders, in.members.MakerOf(drop))
		}
	}

	follower := in.members.LastNameOf(in.def.Peer)
	if in.def.Peer == in.cfg.Self {
		follower = "you"
	}
	slices.Sort(senders)
	d.Text = fmt.Sprintf("%s from %s %s for %s", counted(count, "file"), english.WordSeries(slices.Compact(senders), "and"),
		english.PluralWord(count, "waits", "wait"), follower)
	if count == 0 {
		d.Text = ""
	}
	return d
}

// inboxFindings tells the follower what waits, what cannot be saved, and what the scans leave out.
func (s source) inboxFindings(ctx context.Context) (out []health.Finding) {
	in, _ := s.findInbox(ctx) // other checks report a state that cannot be read
	d := in.describe()
	if d == nil || !s.isWatchedHere() {
		return nil
	}

	seen := s.observed()
	args := health.Args{"source": s.name, "waiting": d.Text, "files": listFiles(seen.leftOut)}
	switch {
	case d.Text == "":
	case seen.acceptErr != nil:
		out = append(out, kindInboxStuck.Found(args).About(s.name).Because(pinset.Message(seen.acceptErr)))
	default:
		out = append(out, kindInbox.Found(args).About(s.name))
	}
	if len(seen.leftOut) > 0 {
		out = append(out, kindInboxLeftOut.Found(args).About(s.name))
	}
	return out
}

// inboxPoll is how often a follower looks for drops that it accepts by itself.
const inboxPoll = 5 * time.Second

// tendInbox saves what the user accepts without a question, and removes the drops that are done. After an error,
// the drops stay, and the next step tries again.
func (s source) tendInbox(ctx context.Context) {
	in, err := s.readInbox(ctx)
	if err != nil || len(in.drops) == 0 {
		return
	}

	if isOn(s.at.Accept) {
		chosen := slices.DeleteFunc(slices.Clone(in.files), func(f InboxFile) bool { return f.IsRisky || !s.isFromConfirmed(ctx, f.drop) })
		saved, err := in.save(ctx, chosen)
		s.observe(s.watcher, func(o *observation) { o.acceptErr = err })
		if saved > 0 && s.def.Every != Never {
			_ = s.pass(ctx, false) // health shows the error
		}
	}
	_ = in.finish(ctx)
}

// isFromConfirmed reports whether a confirmed member has made a drop, and nobody else has written its pin since.
func (s source) isFromConfirmed(ctx context.Context, drop pinset.Pin) bool {
	author, _, err := s.cfg.State.Origin(ctx, drop.Key())
	return err == nil && s.members.Authority().IsConfirmed(author) && drop.By.Includes(pinset.AddersOf(author)) && s.members.AreOneMember(drop.By)
}

// finish looks for the saved files in the version of the last scan, and removes the drops that are done.
func (in *inbox) finish(ctx context.Context) error {
	isSafe := map[cid.Cid]bool{cid.Undef: false}
	isOpen := map[pinset.ItemID]bool{}
	var leftOut []string
	hasChanged := false
	for _, f := range in.files {
		r := in.receipts[f.ID]
		if r.As != "" && in.current.Root.Defined() && r.Checked != in.current.Root {
			has, err := in.hasFile(ctx, in.current.Root, r.As, f)
			if err != nil {
				return err
			}
			r = r.after(in.current.Root, has)
			in.receipts[f.ID], hasChanged = r, true
		}

		if _, isKnown := isSafe[r.Version]; !isKnown {
			v, err := in.cfg.State.Pin(ctx, r.Version, in.owner())
			c, statusErr := in.askCopies(ctx, v)
			isSafe[r.Version] = err == nil && statusErr == nil && c.safe
		}
		if r.State != FileDeclined && !isSafe[r.Version] {
			isOpen[f.drop.ID()] = true
		}
		if r.State == FileLeftOut {
			leftOut = append(leftOut, r.As)
		}
	}
	in.observe(in.watcher, func(o *observation) { o.leftOut = leftOut })
	if err := in.publishWaiting(ctx, isOpen); err != nil {
		return err
	}

	done := slices.DeleteFunc(slices.Clone(in.drops), func(p pinset.Pin) bool { return isOpen[p.ID()] })
	if len(done) > 0 {
		if err := in.cfg.Pins.UnpinAll(ctx, done, true); err != nil {
			return err
		}
	}
	for _, f := range in.files { // if somebody restores the drop, she decides again
		if !isOpen[f.drop.ID()] && in.stateOf(f) == FileDeclined {
			delete(in.receipts, f.ID)
			hasChanged = true
		}
	}
	if !hasChanged {
		return nil
	}
	return in.saveReceipts()
}

// publishWaiting tells the members how many files of some drops still wait. That makes this peer the author of their
// pins, so it leaves those alone that it has yet to accept by itself.
func (in *inbox) publishWaiting(ctx context.Context, drops map[pinset.ItemID]bool) error {
	waiting, isAutomatic := map[pinset.ItemID]uint64{}, map[pinset.ItemID]bool{}
	for _, f := range in.files {
		if in.stateOf(f) == FileWaiting {
			id := f.drop.ID()
			waiting[id]++
			isAutomatic[id] = isAutomatic[id] || isOn(in.at.Accept) && !f.IsRisky
		}
	}

	outdated := slices.DeleteFunc(slices.Clone(in.drops), func(p pinset.Pin) bool {
		return !drops[p.ID()] || isAutomatic[p.ID()] || p.Drop().Files == waiting[p.ID()]
	})
	if len(outdated) == 0 {
		return nil
	}
	return in.cfg.Pins.ChangePins(ctx, outdated, func(i int, p pinset.Pin, exists bool) (pinset.Pin, bool) {
		return p.AsDrop(pinset.Drop{For: outdated[i].Drop().For, Files: waiting[p.ID()]}), exists && p.Drop().For != 0
	})
}

// after returns the receipt of a saved file after a search in a version.
func (r receipt) after(version cid.Cid, isFound bool) receipt {
	r.Checked = version
	switch {
	case isFound:
		r.State, r.Version = FileSaved, version
	case r.State == FileSaved && !r.Version.Defined():
		r.State = FileLeftOut
	}
	return r
}

// hasFile reports whether a version has the content of a file at a path. The two can be cut into blocks differently.
func (in *inbox) hasFile(ctx context.Context, version cid.Cid, at string, f InboxFile) (bool, error) {
	ctx, cancel := context.WithCancel(item.FromMembers.Context(ctx))
	defer cancel()
	found, unread, err := dagwalk.FindPath(ctx, []dagwalk.Tree{{DAG: in.cfg.Reader(ctx, version), Root: version}}, at)
	if err := cmp.Or(err, cmp.Or(unread...)); err != nil || found[0] == nil || found[0].Dir || found[0].Size != f.Size {
		return false, err
	}
	if found[0].Content == f.file.Content || f.Target != "" {
		return found[0].Content == f.file.Content, nil
	}

	ours, err := unixfs.SumOf(ctx, in.cfg.Reader(ctx, version), found[0].CID)
	theirs, theirErr := unixfs.SumOf(ctx, in.cfg.Reader(ctx, f.drop.CID), f.file.CID)
	return ours == theirs, cmp.Or(err, theirErr)
}
