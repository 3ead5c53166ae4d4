package httpproxy

import (
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// forwardMFSChange lets Kubo change its mutable file system (MFS), and pins the new root
// of the MFS in the cluster before it responds to the client.
func (c *call) forwardMFSChange() error {
	r, err := c.send(c.query(), false)
	if err != nil {
		return err
	}
	if r.StatusCode == http.StatusOK {
		if err := c.pinMFS(); err != nil {
			_ = r.Body.Close()
			return err
		}
	}
	return c.relay(r)
}

// mfsPin is the pin of the root directory of this peer's mutable file system (MFS).
type mfsPin struct {
	sync.Mutex         // held while a new root is being pinned
	root       cid.Cid // root that is pinned; undefined after the start and after an error
}

// pinMFS pins the current root of the MFS in the cluster, and unpins previous roots.
func (c *call) pinMFS() error {
	if !c.s.cfg.KeepFiles {
		return nil
	}
	m := &c.s.mfs
	m.Lock()
	defer m.Unlock()

	root, err := c.mfsRoot()
	if err == nil && !root.Equals(m.root) {
		old := m.root
		m.root = cid.Undef
		if err = c.pinMFSRoot(root); err == nil {
			err = c.unpinMFSRoots(root, old)
		}
		if err == nil {
			m.root = root
		}
	}
	return pinset.Wrap(pinset.KindOf(err), err, "the change of the mutable file system (ipfs files) is saved, but the new root directory could not be pinned")
}

func (c *call) mfsRoot() (cid.Cid, error) {
	if c.s.deps.Kubo == nil {
		root, _, err := c.s.deps.Embedded.MFS(c.ctx)
		if err != nil {
			return cid.Undef, err
		}
		return root.Cid(), nil
	}
	var m struct{ Hash string }
	if err := c.askKubo("files/stat", url.Values{"arg": {"/"}}, &m); err != nil {
		return cid.Undef, err
	}
	return cid.Decode(m.Hash)
}

func (c *call) pinMFSRoot(root cid.Cid) error {
	name := c.mfsPinName()
	next := pinset.Pin{CID: root, Name: name, Item: pinset.ItemIDFor(name), Place: allocation.PlaceFor(name), Metadata: map[string]string{pinset.FilesMetadata: c.s.cfg.Self.String()}}
	earlier, err := pinset.FindItem(c.ctx, c.s.deps.Cluster, next.ItemKey())
	if err != nil {
		return err
	}

	_, _, err = c.s.deps.Cluster.ChangePin(c.ctx, root, "", func(p pinset.Pin, exists bool) (pinset.Pin, error) {
		if !exists || p.Expired(time.Now()) {
			return next.After(earlier.Versions, "", time.Now()), nil
		}
		p.Mode, p.ExpireAt = pinset.Recursive, time.Time{} // a user has pinned the same CID: keep that pin, but make it permanent and recursive
		return p, nil
	})
	return err
}

func (c *call) mfsPinName() string { return "files of " + c.s.cfg.Self.String() }

// unpinMFSRoots unpins the previous root of the MFS, or all earlier roots if previous is
// undefined. It keeps the pins of users.
func (c *call) unpinMFSRoots(root, previous cid.Cid) error {
	old := []cid.Cid{previous}
	if !previous.Defined() {
		old = nil
		for p, err := range c.s.deps.Cluster.QueryPins(c.ctx, pinset.PinQuery{Name: c.mfsPinName(), Owned: true}) {
			if err != nil {
				return err
			}
			old = append(old, p.CID)
		}
	}

	for _, k := range old {
		p, err := c.s.deps.Cluster.PinOf(c.ctx, k, "")
		if err == nil && !k.Equals(root) && p.Name == c.mfsPinName() && p.Metadata[pinset.FilesMetadata] == c.s.cfg.Self.String() {
			_, _, err = c.s.deps.Cluster.Unpin(c.ctx, pinset.Removal{CID: k, Force: true})
		}
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return err
		}
	}
	return nil
}
