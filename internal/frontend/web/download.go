package web

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"mime"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// download sends a single file as it is, and a folder or several items as a ZIP archive. Other
// data becomes a CAR file.
func (s *Server) download(w http.ResponseWriter, r *http.Request) {
	paths := r.URL.Query()["cid"]
	if len(paths) == 0 {
		s.fail(w, r, pinset.Invalid("first select the items that you want to download"))
		return
	}

	r = r.WithContext(progress.WithDownload(r.Context(), progress.NewDownload(progress.DownloadTimeout)))
	first, err := s.openDownload(r.Context(), paths[0])
	if err != nil && len(paths) == 1 {
		s.fail(w, r, err)
		return
	}

	if len(paths) == 1 && !first.Dir && len(first.Target) == 0 {
		s.downloadFile(w, r, first)
		return
	}

	name := first.name
	if len(paths) > 1 {
		name = fmt.Sprintf("%s and %d more", name, len(paths)-1)
	}
	zipfile.Attach(w, name+".zip")
	s.endDownload(name, s.writeZIP(r.Context(), w, paths))
}

// downloadFile sends a file or a CAR file. Data that was sent cannot be taken back, so it first reads
// a file of an item that was found only in part. A CAR file with holes is sent under another name.
func (s *Server) downloadFile(w http.ResponseWriter, r *http.Request, d downloadItem) {
	var err error
	if d.hasHoles {
		err = zipfile.Copy(r.Context(), io.Discard, s.API, d.Item)
	}
	isIncomplete := isMissing(err)
	switch {
	case isIncomplete && d.IsCAR:
		d.name = strings.TrimSuffix(d.name, ".car") + ".incomplete.car"
	case isIncomplete:
		s.fail(w, r, pinset.NotFound("the members have only a part of “%s”", d.name).WithHint("they keep searching. If you have a copy of this file, add it"))
		return
	case err != nil:
		s.fail(w, r, err)
		return
	}

	zipfile.Attach(w, d.name)
	if !d.IsCAR {
		w.Header().Set("Content-Length", strconv.FormatUint(d.Size, 10))
	}
	if err := zipfile.Copy(r.Context(), w, s.API, d.Item); !isIncomplete || !isMissing(err) {
		s.endDownload(d.name, err)
	}
}

func (s *Server) endDownload(name string, err error) {
	if err != nil {
		s.Log.Debug("download interrupted", "kind", pinset.KindOf(err))
		panic(http.ErrAbortHandler) // closes the connection, so that the browser reports that the file is incomplete
	}
}

func (s *Server) writeZIP(ctx context.Context, out io.Writer, paths []string) error {
	z := zipfile.NewWriter(ctx, out, listfolder.NewReader(s.API))
	for _, at := range paths {
		item, err := s.openDownload(ctx, at)
		name := z.FreeName(item.name)
		if err != nil {
			z.NoteMissing(name + ": " + pinset.Message(err))
		} else if err := z.Add(name, item.Item); err != nil {
			return err
		}
	}
	return z.Close()
}

// document sends the file at the path in the parameter "of" to the browser's viewer for PDF. The
// browser never takes it for a page, whatever it contains. The sandbox is a second guard.
func (s *Server) document(w http.ResponseWriter, r *http.Request) {
	d, err := s.openDownload(r.Context(), r.URL.Query().Get("of"))
	if err == nil && d.Dir {
		err = pinset.Invalid("“%s” is a folder", d.name)
	}
	if d.IsCAR {
		err = pinset.Invalid("“%s” is not a document", d.name)
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}

	h := w.Header()
	h.Set("Content-Type", fileview.PDFType)
	h.Set("Content-Length", strconv.FormatUint(d.Size, 10))
	h.Set("Content-Disposition", mime.FormatMediaType("inline", map[string]string{"filename": zipfile.FileName(r.PathValue("name"))}))
	h.Set("Content-Security-Policy", "sandbox allow-downloads; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "no-referrer")
	h.Del("Cross-Origin-Opener-Policy") // browsers refuse it together with a sandbox
	if err := zipfile.CopyFile(r.Context(), w, s.API, d.At); err != nil {
		panic(http.ErrAbortHandler) // see endDownload
	}
}

// downloadItem is a file or folder that the user has selected.
type downloadItem struct {
	zipfile.Item
	name     string
	hasHoles bool // whether the members have only a part of its item
}

// partialTimeout limits the wait for the first block of an item of which no member has a
// complete copy.
const partialTimeout = 5 * time.Second

// openDownload describes the file or folder at an IPFS path. The result has a name even after
// an error.
func (s *Server) openDownload(ctx context.Context, at string) (downloadItem, error) {
	if list, ok := listfolder.ListOf(at); ok {
		all, err := s.listNamed(ctx, list)
		folder := zipfile.Item{Link: api.Link{Dir: true}, At: listfolder.Path(list), Partial: all.Saved() < all.Total}
		return downloadItem{Item: folder, name: cmp.Or(zipfile.FileName(list.Name), "_")}, err
	}

	name := path.Base(at)
	d := downloadItem{name: cmp.Or(zipfile.FileName(name), "_"), Item: zipfile.Item{At: at}}
	root, _, isWithin := strings.Cut(at, "/")
	ref, err := parseRef(root)
	if err != nil {
		return d, pinset.Wrap(pinset.KindInvalid, err, "download %q", at)
	}
	if ref.Owner != "" {
		d.At = ref.CID.String() + strings.TrimPrefix(at, root)
	}
	if it, err := s.API.Call(ctx, overview.GetItem, overview.OneItem{CID: ref.CID, Owner: ref.Owner}); err == nil {
		if !isWithin {
			name = cmp.Or(s.fileNameOf(ctx, &it.Pin), nameOf(&it.Pin))
		}
		d.name = cmp.Or(zipfile.FileName(name), "_")
		d.Partial = !isOnline(&it)
		d.hasHoles = it.Remnant != nil
		if len(it.Holders) == 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, partialTimeout)
			defer cancel()
		}
	}

	d.Link, err = s.API.Stat(ctx, d.At)
	if restclient.IsOtherData(err) {
		d.IsCAR = true
		d.name = strings.TrimSuffix(d.name, ".car") + ".car"
		return d, nil
	}
	if err != nil && d.Partial && (ctx.Err() != nil || isMissing(err)) {
		err = pinset.Errorf(pinset.KindUnavailable, "no member has “%s” now", name).WithHint("try again when the page of this item shows that a member has it")
	}
	return d, err
}

// isOnline reports whether a member that is online has all data of an item.
func isOnline(it *overview.Item) bool {
	return slices.ContainsFunc(it.Holders, func(id peer.ID) bool {
		return !slices.ContainsFunc(it.Missing, func(m judge.MissingCopy) bool { return m.Peer == id })
	})
}

// isMissing reports whether a read has failed because no member has sent a block.
func isMissing(err error) bool { return pinset.KindOf(err) == pinset.KindNotFound }
