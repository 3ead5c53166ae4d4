package ipfsclient

import (
	"context"
	"errors"
	"io"
	"net/url"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// Kubo stores no block for which its filestore has a reference to somebody's file. Only raw blocks can be there.

// pinCopies calls pin, which pins a DAG on the node. If a block turns out to be a reference, the error wraps
// pinset.ErrReference, and a pin that is new goes again.
func (c *Client) pinCopies(ctx context.Context, k cid.Cid, mode pinset.Mode, pin func() error) error {
	if c.isCluster() {
		return pin()
	}
	s, err := c.storage(ctx)
	if err != nil {
		return onCID("pin", k, err)
	}
	if !s.hasFilestore {
		return pin()
	}

	_, lookUpErr := c.lookUpPin(ctx, k)
	if err := pin(); err != nil {
		return err
	}
	if err = c.checkReferences(ctx, k, mode); err != nil && pinset.KindOf(lookUpErr) == pinset.KindNotFound {
		_ = c.Unpin(context.WithoutCancel(ctx), k, mode) // the first error says more
	}
	return err
}

func (c *Client) checkReferences(ctx context.Context, k cid.Cid, mode pinset.Mode) error {
	if w, ok := wrapper.Read(ctx, c, k); ok {
		k, mode = w.Item, w.Mode
	}
	if mode == pinset.Direct {
		return c.findReference(ctx, []cid.Cid{k})
	}

	const perRequest = 256
	if err := c.findReference(ctx, []cid.Cid{k}); err != nil {
		return err
	}
	return dagwalk.Walk(ctx, k, fetchWorkers, dagwalk.Set{}.Visit, func(ctx context.Context, l pinset.Link) (inner []pinset.Link, err error) {
		links, _, err := c.LocalLinks(ctx, l.CID)
		var leaves []cid.Cid
		for _, link := range links {
			if link.CID.Type() == cid.Raw {
				leaves = append(leaves, link.CID)
			} else {
				inner = append(inner, link)
			}
		}
		for some := range slices.Chunk(leaves, perRequest) {
			if err == nil {
				err = c.findReference(ctx, some)
			}
		}
		return inner, err
	})
}

// findReference returns an error if one of some blocks is in the filestore.
func (c *Client) findReference(ctx context.Context, blocks []cid.Cid) error {
	q := url.Values{}
	for _, k := range blocks {
		q.Add("arg", k.String())
	}
	r, err := c.do(ctx, request{command: "filestore/ls", args: q, idle: c.cfg.IdleTimeout})
	if err != nil {
		return err
	}
	defer r.close()

	for {
		var m struct{ FilePath string }
		switch err := r.next(&m); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case m.FilePath != "": // which other members need not know
			return pinset.Errorf(pinset.KindConflict, "%w", pinset.ErrReference).
				WithHint("keep the file, and make Kubo forget it: remove the pin of that file or of its folder with %q, and type %q. Then try again", pinset.DoOtherProgram.With("ipfs", "pin", "rm", "CID"), pinset.DoOtherProgram.With("ipfs", "repo", "gc"))
		}
	}
}
