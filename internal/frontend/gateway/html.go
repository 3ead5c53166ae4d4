package gateway

import (
	"context"
	"errors"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	boxo "github.com/ipfs/boxo/gateway"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/boxo/path/resolver"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
)

// startPages has the names of a folder's start page. boxo v0.43.0 asks only for the first.
var startPages = []string{"/index.html", "/index.htm"}

// otherStartPage returns the path to try after an error.
func otherStartPage(p path.ImmutablePath, err error) (other path.ImmutablePath, exists bool) {
	folder, isStartPage := strings.CutSuffix(p.String(), startPages[0])
	if _, isMissing := errors.AsType[*resolver.ErrNoLink](err); !isStartPage || !isMissing {
		return other, false
	}
	next, err := path.NewPath(folder + startPages[1])
	if err == nil {
		other, err = path.NewImmutablePath(next)
	}
	return other, err == nil
}

// Head is like Get.
func (b backend) Head(ctx context.Context, p path.ImmutablePath) (boxo.ContentPathMetadata, *boxo.HeadResponse, error) {
	about, response, err := b.BlocksBackend.Head(ctx, p)
	if other, exists := otherStartPage(p, err); exists {
		return b.Head(ctx, other)
	}
	if err == nil {
		b.noteFile(ctx, about.LastSegment.RootCid())
	}
	return about, response, err
}

// noteFile tells a visit which file it is about to send.
func (b backend) noteFile(ctx context.Context, k cid.Cid) {
	if v, ok := ctx.Value(visitKey{}).(*visit); ok {
		v.isUTF8 = func() bool { return b.isUnlabelledUTF8(ctx, k) }
	}
}

var namesCharset = regexp.MustCompile(`(?i)<meta[^>]+charset\s*=|^<\?xml[^>]+encoding`)

// isUnlabelledUTF8 judges a page by its first megabyte. Without a charset, browsers would take it for Windows-1252.
func (b backend) isUnlabelledUTF8(ctx context.Context, k cid.Cid) bool {
	const most = 1 << 20
	node, err := b.dag.Get(ctx, k)
	if err != nil {
		return false
	}
	file, err := unixfs.NewFile(ctx, b.dag, node)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // never fails

	text, err := io.ReadAll(io.LimitReader(file, most))
	for len(text) > most-utf8.UTFMax && !utf8.Valid(text) { // the limit can divide a letter
		text = text[:len(text)-1]
	}
	return err == nil && utf8.Valid(text) && !namesCharset.Match(text)
}
