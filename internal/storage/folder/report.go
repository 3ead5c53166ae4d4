package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Reason says why an entry is in a Report.
type Reason string

const (
	Unreadable Reason = "unreadable" // it keeps its content from the last version, if that has one
	Changed    Reason = "changed"    // it has changed while it was read, so it can be a mix of old and new
	Hidden     Reason = "hidden"     // see IsHidden
	Secret     Reason = "secret"     // it is a known secret, such as .ssh, or its owner has made it private
	Link       Reason = "link"       // it is stored as a symbolic link, and leads to nothing that is stored with it
	Special    Reason = "special"    // it is a socket, a pipe or a device
	Own        Reason = "own"        // it belongs to pinfold or to an IPFS node
	Ignored    Reason = "ignored"    // the user has asked to leave it out

	Key                = Reason(guard.Key)
	Private            = Reason(guard.Private)
	WithdrawnElsewhere = Reason(guard.WithdrawnElsewhere)
	Mount              = Reason(guard.Mount)
	Withdrawn          = Reason(guard.Withdrawn) // by its path or by its content

	Declined Reason = "declined" // the user has said no to the guard's question about it

	emptied Reason = "emptied" // it is a folder that has had only private files; a Report has these
)

// IsKeptBack reports whether the guard leaves entries out for this reason, although the user has not chosen that.
func (r Reason) IsKeptBack() bool {
	return slices.Contains([]Reason{Key, Private, WithdrawnElsewhere, Mount}, r)
}

// IsChosen reports whether the user has asked to leave entries out for this reason.
func (r Reason) IsChosen() bool { return slices.Contains([]Reason{Ignored, Withdrawn, Declined}, r) }

func (r Reason) isOfGuard() bool { return r.IsKeptBack() || r == Withdrawn || r == Declined }

const askAgain = "add or follow the folder again in a terminal, which asks about them. Or give --ignore their paths inside the folder"

// reasons contains the words for each reason, the most urgent reason first.
var reasons = []struct {
	Reason
	format, one, many, advice string
}{
	{Unreadable, "could not read %s", "entry", "entries", "earlier content of these entries is kept, if there is any. Make them readable, or leave them out with --ignore or " + IgnoreFile},
	{Changed, "%s changed while being read", "file", "files", "what was stored can be a mix of old and new, until the files are read again"},
	{Key, "left out %s with a sheet or a saved key", "file", "files", "keep keys outside the folders that others can read, or give --ignore their paths inside the folder"},
	{Private, "left out %s of your private items", "file", "files", askAgain},
	{WithdrawnElsewhere, "left out %s that you have withdrawn from another item", "file", "files", askAgain},
	{Mount, "left out %s on another file system", "folder", "folders", "to store another file system, add or follow the folder again with --mount PATH. Or give --ignore its path inside the folder"},
	{Hidden, "left out %s", "hidden entry", "hidden entries", "to include hidden files and folders, add again with --hidden"},
	{Secret, "left out %s that may contain secrets", "hidden entry", "hidden entries", "to include secrets, which everybody who can read the item then has, add or follow the folder again with --hidden. A new item with --private keeps them for you alone"},
	{Link, "left out the data behind %s", "symbolic link", "symbolic links", "to include that data, add again with --dereference-symlinks"},
	{Special, "left out %s (socket, pipe or device)", "special file", "special files", ""},
	{Own, "left out %s with the data or keys of pinfold or IPFS", "entry", "entries", ""},
	{Withdrawn, "left out %s whose path or content was withdrawn", "entry", "entries", ""},
	{Declined, "left out %s, as you have chosen", "entry", "entries", "to be asked again, add or follow the folder in a terminal with --private=false"},
	{Ignored, "ignored %s", "entry", "entries", ""},
}

// Omission describes the entries that were left out, or not read properly, for one reason.
type Omission struct {
	Reason Reason   `json:"reason"` // unreadable, changed, key, private, withdrawn-elsewhere, mount, hidden, secret, link, special, own, withdrawn, declined or ignored
	Count  int      `json:"count"`
	Paths  []string `json:"paths"` // the first 1000, each beginning with the name of the folder
	Text   string   `json:"text"`  // all of this, for people
	pinset.Todo

	summary string // Text without its examples
}

// WithoutNames returns an omission that names no entry.
func (o Omission) WithoutNames() Omission {
	o.Paths, o.Text = nil, o.summary
	return o
}

// NamesSecrets reports whether the paths of an omission are only for the user, even if the item is plain.
func (o Omission) NamesSecrets() bool { return o.Reason.isOfGuard() && o.Reason != Withdrawn }

// IsFault reports whether the user has to expect that the entries were stored.
func (o Omission) IsFault() bool { return o.Reason == Unreadable || o.Reason == Changed }

const maxPaths = 1000

func (e *entry) reason() Reason {
	switch {
	case e.leftOut != "":
		return e.leftOut
	case e.err != nil:
		return Unreadable
	case e.changed:
		return Changed
	case e.target != "" && !e.leadsInside:
		return Link
	}
	return ""
}

// Report returns what the trees leave out, and what could not be read so far. The paths in it begin
// with the result of the function name.
func Report(name func(*Tree) string, trees ...*Tree) (out []Omission) {
	for _, r := range reasons {
		o := Omission{Reason: r.Reason, Todo: pinset.Advise("%s", r.advice)}
		var examples []string
		for _, t := range trees {
			for e := range t.all() {
				if e.reason() == r.Reason {
					examples = o.add(path.Join(name(t), e.path), e, examples)
				}
			}
		}

		if o.Count == 0 {
			continue
		}
		noun := r.one
		if o.Count > 1 {
			noun = r.many
		}

		o.summary = fmt.Sprintf(r.format, fmt.Sprint(o.Count, " ", noun))
		o.Text = o.summary + ": " + strings.Join(examples, ", ")
		if more := o.Count - len(examples); more > 0 {
			o.Text += fmt.Sprintf(" and %d more", more)
		}
		out = append(out, o)
	}
	return out
}

// add counts an entry, and appends it to the examples if there are few.
func (o *Omission) add(path string, e *entry, examples []string) []string {
	o.Count++
	if o.Count <= maxPaths {
		o.Paths = append(o.Paths, path)
	}
	switch {
	case o.Reason == Unreadable && o.Count <= 20:
		return append(examples, fmt.Sprintf("%q (%s)", path, causeOf(e.err)))
	case o.Count <= 3:
		return append(examples, fmt.Sprintf("%q", path))
	}
	return examples
}

// causeOf returns the text of an error without the path on this computer.
func causeOf(err error) string {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err.Error()
	}
	return err.Error()
}
