package web

import (
	"archive/tar"
	"archive/zip"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strconv"
	"strings"
	"unicode"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// download sends a single file as it is, and a folder or several items as a ZIP archive.
func (s *Server) download(w http.ResponseWriter, r *http.Request) {
	paths := r.URL.Query()["cid"]
	if len(paths) == 0 {
		s.fail(w, r, pinset.Invalid("first select the items that you want to download"))
		return
	}
	first, err := s.openDownload(r, paths[0])
	if err != nil {
		s.fail(w, r, err)
		return
	}
	name := first.name
	if len(paths) > 1 {
		name = fmt.Sprintf("%s and %d more", name, len(paths)-1)
	}
	if len(paths) == 1 && first.header.Typeflag == tar.TypeReg {
		attach(w, name)
		w.Header().Set("Content-Length", strconv.FormatInt(first.header.Size, 10))
		_, err = io.Copy(w, first.files)
		first.body.Close()
	} else {
		attach(w, name+".zip")
		err = s.writeZIP(r, w, first, paths[1:])
	}
	if err != nil {
		s.Log.Warn("download interrupted", "name", name, "err", err)
		panic(http.ErrAbortHandler) // closes the connection, so that the browser reports that the file is incomplete
	}
}

func attach(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
}

// downloadItem is a file or folder that arrives from the REST API as a tar archive.
type downloadItem struct {
	name   string
	header *tar.Header // entry of the file or folder in the archive
	files  *tar.Reader
	body   io.Closer
}

func (s *Server) openDownload(r *http.Request, at string) (*downloadItem, error) {
	name := path.Base(at)
	root, _, isWithin := strings.Cut(at, "/")
	id, err := cid.Decode(root)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "download %q", at)
	}
	if it, err := client.Call(r.Context(), s.API, overview.GetItem, api.ByCID{CID: id}); err == nil {
		if !isWithin {
			name = nameOf(&it.Pin)
		}
		if len(it.Holders) == 0 { // without this check, the IPFS node would search for the data for ever
			return nil, pinset.Errorf(pinset.KindUnavailable, "no member has “%s” now", name).WithHint("try again when the page of this item shows that a member has it")
		}
	}
	body, err := s.API.Tar(r.Context(), at)
	if err != nil {
		return nil, err
	}
	d := &downloadItem{name: cmp.Or(fileName(name), "_"), files: tar.NewReader(body), body: body}
	if d.header, err = d.files.Next(); err != nil {
		body.Close()
		return nil, fmt.Errorf("download %s: %w", name, err)
	}
	return d, nil
}

// fileName returns a name under which every system can save a file.
func fileName(name string) string { return strings.TrimLeft(strings.Map(safeRune, name), ". ") }

// safeRune replaces the characters that some systems do not allow in the name of a file.
func safeRune(r rune) rune {
	if strings.ContainsRune(`/\:*?"<>|`, r) || !unicode.IsPrint(r) {
		return '_'
	}
	return r
}

func (s *Server) writeZIP(r *http.Request, out io.Writer, item *downloadItem, more []string) error {
	archive, taken := zip.NewWriter(out), map[string]bool{}
	for {
		name := item.name
		for n, extension := 2, path.Ext(name); taken[name]; n++ {
			name = fmt.Sprintf("%s (%d)%s", strings.TrimSuffix(item.name, extension), n, extension)
		}
		taken[name] = true
		err := item.addTo(archive, name)
		item.body.Close()
		if err != nil {
			return err
		}
		if len(more) == 0 {
			return archive.Close()
		}
		if item, err = s.openDownload(r, more[0]); err != nil {
			return err
		}
		more = more[1:]
	}
}

func (d *downloadItem) addTo(archive *zip.Writer, name string) error {
	taken := zipNames{map[string]string{"": ""}, map[string]bool{}}
	for h, err := d.header, error(nil); err != io.EOF; h, err = d.files.Next() {
		if err != nil {
			return err
		}
		_, within, _ := strings.Cut(strings.TrimSuffix(h.Name, "/"), "/")
		file := &zip.FileHeader{Name: taken.path(name, within), Modified: h.ModTime}
		file.SetMode(h.FileInfo().Mode() & (fs.ModeDir | fs.ModePerm))
		switch h.Typeflag {
		case tar.TypeDir:
			file.Name += "/"
		case tar.TypeReg:
		default:
			continue // ZIP archives have no standard form for symbolic links
		}
		w, err := archive.CreateHeader(file)
		if err == nil {
			_, err = io.Copy(w, d.files)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// zipNames gives the files of an item names that are safe to unpack on every system.
type zipNames struct {
	safe map[string]string // maps paths within the item to paths in the archive
	used map[string]bool   // the values of safe
}

// path returns the path in the archive for a path within the item with the given name.
func (z zipNames) path(item, within string) string {
	if safe, ok := z.safe[within]; ok {
		return path.Join(item, safe)
	}
	folder, name := path.Split(within)
	folder = z.path("", strings.TrimSuffix(folder, "/"))
	name = strings.Map(safeRune, name)
	if strings.Trim(name, ". ") == "" { // Windows also takes ".. " for the parent folder
		name = "_"
	}
	safe := path.Join(folder, name)
	for n, extension := 2, path.Ext(name); z.used[safe]; n++ {
		safe = path.Join(folder, fmt.Sprintf("%s (%d)%s", strings.TrimSuffix(name, extension), n, extension))
	}
	z.safe[within], z.used[safe] = safe, true
	return path.Join(item, safe)
}
