package web

import (
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path"
	"strings"
	"time"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/pinfold/pinfold/httpapi/api"
)

const (
	missingList = "MISSING FILES.txt"           // name of the file that lists what a ZIP archive lacks
	changedList = "CHANGED NAMES AND LINKS.txt" // name of the file that lists what a ZIP archive cannot hold as it is
	maxBuffered = 8 << 20                       // size of the largest file that is read completely before it is sent
)

// dataSource contains the methods of client.Client that read data.
type dataSource interface {
	List(ctx context.Context, path string) iter.Seq2[api.Link, error]
	ReadFrom(ctx context.Context, path string, offset int64) (io.ReadCloser, error)
}

// zipWriter writes a ZIP archive with all files that can be read completely, and a list of the
// others.
type zipWriter struct {
	ctx     context.Context
	source  dataSource
	archive *zip.Writer
	taken   map[string]bool // names at the top of the archive
	missing []string        // lines for missingList
	changed []string        // lines for changedList
}

func newZIPWriter(ctx context.Context, out io.Writer, source dataSource) *zipWriter {
	return &zipWriter{ctx: ctx, source: source, archive: zip.NewWriter(out), taken: map[string]bool{}}
}

func (s *Server) writeZIP(ctx context.Context, out io.Writer, paths []string) error {
	z := newZIPWriter(ctx, out, s.API)
	for _, at := range paths {
		item, err := s.openDownload(ctx, at)
		if name := z.freeName(item.name); err != nil {
			z.missing = append(z.missing, name+": "+err.Error())
		} else if err := z.add(name, item); err != nil {
			return err
		}
	}
	return z.close()
}

// freeName reserves a name at the top of the archive.
func (z *zipWriter) freeName(want string) string { return safeName(want, z.taken) }

// add adds a file, or a folder with its content, under a safe name.
func (z *zipWriter) add(name string, d downloadItem) error {
	header := &zip.FileHeader{Name: name, Modified: cmp.Or(d.ModTime, time.Now())}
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

func (z *zipWriter) addEntries(name string, folder downloadItem) error {
	var entries []api.Link // the server does not wait for a list while large files are sent
	for l, err := range z.source.List(z.ctx, folder.at) {
		if isMissing(err) {
			z.missing = append(z.missing, name+"/: some files whose names are not known")
			break
		} else if err != nil {
			return err
		}
		entries = append(entries, l)
	}
	used := map[string]bool{}
	for _, l := range entries {
		own := cmp.Or(string(l.RawName), l.Name)
		d := downloadItem{Link: l, at: folder.at + "/" + own, partial: folder.partial}
		if own == "" || own == "." || own == ".." || strings.Contains(own, "/") { // no path leads to such an entry
			d.at = l.CID
		}
		safe := safeName(own, used)
		if safe != own {
			z.changed = append(z.changed, fmt.Sprintf("%s/%s had the name %q", name, safe, own))
		}
		if err := z.add(name+"/"+safe, d); err != nil {
			return err
		}
	}
	return nil
}

// addFile adds a file only if it is complete. Data that was sent cannot be taken back, so
// addFile reads a large file twice if data may be missing. If a block turns out to be lost only
// while it is sent, the download fails. The copy then stops counting, and the next download works.
func (z *zipWriter) addFile(header *zip.FileHeader, d downloadItem) (err error) {
	var content fileBuffer
	isSmall := d.Size <= maxBuffered
	if isSmall {
		err = copyFile(z.ctx, &content, z.source, d.at)
	} else if d.partial || len(z.missing) > 0 {
		err = copyFile(z.ctx, io.Discard, z.source, d.at)
	}
	if isMissing(err) {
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
		return copyFile(z.ctx, w, z.source, d.at)
	}
	_, err = w.Write(content)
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

func (z *zipWriter) close() error {
	const (
		missing = "This download is incomplete. No member that is online has all data of these files\r\n" +
			"and folders. Download them again when more members are online."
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
func (z *zipWriter) addList(name, heading string, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	w, err := z.archive.CreateHeader(&zip.FileHeader{Name: z.freeName(name), Modified: time.Now()})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s\r\n\r\n%s\r\n", heading, strings.Join(lines, "\r\n"))
	return err
}

func copyFile(ctx context.Context, to io.Writer, source dataSource, at string) error {
	body, err := source.ReadFrom(ctx, at, 0)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(to, body)
	return err
}

// safeName returns a name that is safe to unpack on every system, and adds it to the names
// that are used in its folder.
func safeName(name string, used map[string]bool) string {
	name = strings.Map(safeRune, name)
	if strings.Trim(name, ". ") == "" { // Windows also takes ".. " for the parent folder
		name = "_"
	}
	safe := name
	for n, extension := 2, path.Ext(name); used[foldName(safe)]; n++ {
		safe = fmt.Sprintf("%s (%d)%s", strings.TrimSuffix(name, extension), n, extension)
	}
	used[foldName(safe)] = true
	return safe
}

// foldName returns the same text for names that Windows or macOS take for the same file.
func foldName(name string) string { return cases.Fold().String(norm.NFC.String(name)) }
