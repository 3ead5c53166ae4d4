// Package zipfile writes files and folders as a ZIP archive that is safe to unpack on every system.
// An archive lists what it lacks, so that it never looks whole when it is not.
package zipfile

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"mime"
	"net/http"
	"path"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

const (
	missingList = "MISSING FILES.txt"           // name of the file that lists what a ZIP archive lacks
	changedList = "CHANGED NAMES AND LINKS.txt" // name of the file that lists what a ZIP archive cannot hold as it is
	maxBuffered = 8 << 20                       // size of the largest file that is read completely before it is sent
	entryBytes  = 250                           // memory that an entry needs until the end of the archive, besides its name
)

// ErrTooMany means that an archive has more entries than Writer.MaxMemory allows.
var ErrTooMany = errors.New("the folder has too many files for one ZIP archive")

// Source reads data, as restclient.Client does. Its error is KindNotFound if an archive should go on
// without that data.
type Source interface {
	List(ctx context.Context, path string) iter.Seq2[api.Link, error]
	ReadFrom(ctx context.Context, path string, offset int64) (io.ReadCloser, error)
}

// entrySource is a Source that need not resolve a path if it gets its CID, and lists small files with their content.
type entrySource interface {
	ListEntry(ctx context.Context, path, id string) iter.Seq2[api.Link, error]
	ReadEntry(ctx context.Context, path, id string, offset int64) (io.ReadCloser, error)
}

// CARSource is a Source that can also read what is neither a file nor a folder.
type CARSource interface {
	CAR(ctx context.Context, path string) (io.ReadCloser, error)
}

// Item is a file or folder for an archive.
type Item struct {
	api.Link
	At      string // IPFS path
	Partial bool   // whether no member is known to have all of the data
	IsCAR   bool   // whether it is added as a CAR file; the source must be a CARSource
}

// Writer writes a ZIP archive with all files that can be read completely, and a list of the
// others.
type Writer struct {
	MaxMemory int  // bytes for the names of all entries; 0 means no limit
	ByCID     bool // whether the source gets the CID of each entry instead of its path

	memory  int // bytes that count against MaxMemory
	ctx     context.Context
	source  Source
	archive *zip.Writer
	taken   map[string]bool // names at the top of the archive
	missing []string        // lines for missingList
	changed []string        // lines for changedList
}

// NewWriter returns a Writer that reads from source. The caller must call Close, except after an error.
func NewWriter(ctx context.Context, out io.Writer, source Source) *Writer {
	return &Writer{ctx: ctx, source: source, archive: zip.NewWriter(out), taken: map[string]bool{}}
}

// FreeName reserves a name at the top of the archive.
func (z *Writer) FreeName(want string) string { return SafeName(want, z.taken) }

// NoteMissing adds a line to the list of what the archive lacks.
func (z *Writer) NoteMissing(line string) { z.missing = append(z.missing, line) }

// NoteChanged adds a line to the list of what the archive cannot hold as it is.
func (z *Writer) NoteChanged(line string) { z.changed = append(z.changed, line) }

// Add adds a file, or a folder with its content, under a safe name.
func (z *Writer) Add(name string, d Item) error {
	header := &zip.FileHeader{Name: name, Modified: cmp.Or(d.ModTime, time.Now())}
	if header.Modified.Year() < 1980 { // the format has no earlier year
		header.Modified = time.Date(1980, 1, 1, 12, 0, 0, 0, time.UTC)
	}

	switch perm := fs.FileMode(d.Mode).Perm(); {
	case d.Missing:
		z.missing = append(z.missing, name)
		return nil
	case len(d.Target) > 0:
		// Some programs would unpack later files through a link, to any place.
		z.changed = append(z.changed, fmt.Sprintf("%s is left out: it is a symbolic link to %q", name, d.Target))
		return nil
	case d.Dir:
		header.Name += "/"
		header.SetMode(fs.ModeDir | cmp.Or(perm, 0o755))
		if _, err := z.archive.CreateHeader(header); err != nil {
			return err
		}
		return z.addEntries(name, d)
	default:
		header.SetMode(cmp.Or(perm, 0o644))
		return z.addFile(header, d)
	}
}

func (z *Writer) addEntries(name string, folder Item) error {
	var entries []api.Link // the server does not wait for a list while large files are sent
	listed := 0            // bytes of content in entries
	for l, err := range list(z.ctx, z.source, folder) {
		if pinset.KindOf(err) == pinset.KindNotFound {
			z.missing = append(z.missing, name+"/: some files whose names are not known")
			break
		} else if err != nil {
			return err
		}
		z.memory += entryBytes + len(name) + len(l.Name) + len(l.Target)
		if z.MaxMemory > 0 && z.memory > z.MaxMemory {
			return ErrTooMany
		}
		listed += len(l.Content)
		if listed > maxBuffered {
			l.Content = nil
		}
		entries = append(entries, l)
	}

	used := map[string]bool{}
	for i, l := range entries {
		entries[i].Content = nil
		own := cmp.Or(string(l.RawName), l.Name)
		d := Item{Link: l, At: folder.At + "/" + own, Partial: folder.Partial, IsCAR: l.AsCAR}
		isOdd := own == "" || own == "." || own == ".." || strings.Contains(own, "/") // no path leads to such an entry
		if isOdd || z.ByCID {
			d.At = l.CID
		}

		want := own
		if _, ok := z.source.(CARSource); ok && l.HasOtherCodec() && !l.AsCAR {
			d.IsCAR = true
			want += ".car"
		}

		safe := SafeName(want, used)
		if safe != own {
			z.changed = append(z.changed, fmt.Sprintf("%s/%s had the name %q", name, safe, own))
		}
		if err := z.Add(name+"/"+safe, d); err != nil {
			return err
		}
	}
	return nil
}

func list(ctx context.Context, source Source, folder Item) iter.Seq2[api.Link, error] {
	if s, ok := source.(entrySource); ok {
		return s.ListEntry(ctx, folder.At, folder.CID)
	}
	return source.List(ctx, folder.At)
}

// addFile adds a file only if it is complete. Data that was sent cannot be taken back, so
// addFile reads a large file twice if data may be missing. If a block turns out to be lost only
// while it is sent, the download fails. The copy then stops counting, and the next download works.
func (z *Writer) addFile(header *zip.FileHeader, d Item) (err error) {
	var content fileBuffer
	isSmall := d.Size <= maxBuffered && !d.IsCAR // the size of a CAR file is not known
	if isSmall {
		err = Copy(z.ctx, &content, z.source, d)
	} else if d.Partial || len(z.missing) > 0 {
		err = Copy(z.ctx, io.Discard, z.source, d)
	}
	if pinset.KindOf(err) == pinset.KindNotFound && d.AsCAR {
		return z.addIncompleteCAR(header, d)
	}
	if pinset.KindOf(err) == pinset.KindNotFound {
		z.missing = append(z.missing, header.Name)
		return nil
	} else if err != nil {
		return err
	}

	w, err := z.archive.CreateHeader(header)
	if err != nil {
		return err
	}
	if !isSmall {
		return Copy(z.ctx, w, z.source, d)
	}

	_, err = w.Write(content)
	return err
}

// addIncompleteCAR adds the blocks that exist. They get a folder with the name of the whole file,
// because any other name may be taken.
func (z *Writer) addIncompleteCAR(header *zip.FileHeader, d Item) error {
	z.missing = append(z.missing, header.Name)
	header.Name += "/incomplete.car"
	w, err := z.archive.CreateHeader(header)
	if err == nil {
		err = Copy(z.ctx, w, z.source, d)
	}
	if pinset.KindOf(err) == pinset.KindNotFound {
		return nil
	}
	return err
}

// fileBuffer holds a small file. It has a limit, because a folder can state false sizes.
type fileBuffer []byte

func (b *fileBuffer) Write(p []byte) (int, error) {
	if len(*b)+len(p) > maxBuffered {
		return 0, errors.New("a file is larger than its folder says")
	}
	*b = append(*b, p...)
	return len(p), nil
}

// Close adds the lists, and ends the archive.
func (z *Writer) Close() error {
	const (
		missing = "This download is incomplete. No member that is online has all data of these files\r\n" +
			"and folders. Members that have it may be offline, or it was never found."
		changed = "This download has no symbolic links, and no names that some computers cannot hold or\r\n" +
			"tell apart. The command \"pinfold get\" keeps them where it can."
	)
	if err := z.addList(missingList, missing, z.missing); err != nil {
		return err
	}
	if err := z.addList(changedList, changed, z.changed); err != nil {
		return err
	}
	return z.archive.Close()
}

// addList adds a text file, unless there are no lines for it.
func (z *Writer) addList(name, heading string, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	w, err := z.archive.CreateHeader(&zip.FileHeader{Name: z.FreeName(name), Modified: time.Now()})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s\r\n\r\n%s\r\n", heading, strings.Join(lines, "\r\n"))
	return err
}

// Copy writes an item that is not a folder.
func Copy(ctx context.Context, to io.Writer, source Source, d Item) error {
	var body io.ReadCloser
	var err error
	switch entries, hasEntries := source.(entrySource); {
	case d.IsCAR:
		body, err = source.(CARSource).CAR(ctx, d.At)
	case d.Content != nil && uint64(len(d.Content)) == d.Size:
		body = io.NopCloser(bytes.NewReader(d.Content))
	case hasEntries:
		body, err = entries.ReadEntry(ctx, d.At, d.CID, 0)
	default:
		body, err = source.ReadFrom(ctx, d.At, 0)
	}
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(to, body)
	return err
}

// CopyFile writes the file at an IPFS path.
func CopyFile(ctx context.Context, to io.Writer, source Source, at string) error {
	return Copy(ctx, to, source, Item{At: at})
}

// SafeName returns a name that is safe to unpack on every system, and adds it to the names
// that are used in its folder.
func SafeName(name string, used map[string]bool) string {
	name = strings.TrimRight(strings.Map(safeRune, name), ". ") // Windows drops these, and takes ".. " for the parent folder
	name = spelling.NoDevice(cmp.Or(name, "_"))

	safe := name
	for n, extension := 2, path.Ext(name); used[FoldName(safe)]; n++ {
		safe = fmt.Sprintf("%s (%d)%s", strings.TrimSuffix(name, extension), n, extension)
	}
	used[FoldName(safe)] = true
	return safe
}

// FoldName returns the same text for names that Windows or macOS take for the same file.
func FoldName(name string) string { return cases.Fold().String(norm.NFC.String(name)) }

// FileName returns a name under which every system can save a file.
func FileName(name string) string { return strings.TrimLeft(strings.Map(shownRune, name), ". ") }

// safeRune replaces the characters that some systems do not allow in the name of a file.
func safeRune(r rune) rune {
	if strings.ContainsRune(`/\:*?"<>|`, r) || unicode.IsControl(r) {
		return '_'
	}
	return r
}

// shownRune is like safeRune, and also replaces the characters that turn text round. They could
// make a program look like a picture.
func shownRune(r rune) rune {
	if unicode.Is(unicode.Bidi_Control, r) {
		return '_'
	}
	return safeRune(r)
}

// Attach makes the browser save a response under a name.
func Attach(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
}
