package httpproxy

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	chunk "github.com/ipfs/boxo/chunker"
	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

// splitOption makes add keep the data in parts. pinfold cannot decide that by itself, because Kubo's
// clients do not tell the size before the data.
const splitOption = "pinfold-split"

func (c *call) add() error {
	pins := c.flag("pin", true) && !c.flag("only-hash", false)
	if err := validateName(c.options["pin-name"]); err != nil {
		return err
	}
	if c.has("to-files") && !c.grant.Has(pinset.ScopeFiles) {
		return pinset.Forbidden("add --to-files needs scope %s", pinset.ScopeFiles)
	}

	opts := pinset.AddOptions{Wrap: c.flag("wrap-with-directory", false), Progress: c.flag("progress", false), Name: c.options["pin-name"], Unnamed: true, RenameExisting: true, NamePrefix: c.grant.NamePrefix}
	if c.s.deps.Kubo != nil && !(pins && c.flag(splitOption, false)) {
		if c.flag("nocopy", false) && !c.grant.Has(pinset.ScopeAdmin) {
			return pinset.Forbidden("add --nocopy needs scope %s, because Kubo could read any file on its computer", pinset.ScopeAdmin)
		}
		if !pins {
			return c.forwardUnpinned()
		}

		// Prefer pinfold's own importer if it knows all options. It pins the blocks in batches, so that a
		// garbage collection of Kubo cannot take them during a long add. ipfsclient.WithImportSettings makes
		// the final choice.
		if own := opts; c.fitsImporter() && c.importerOptions(&own) == nil {
			opts = own
		}
		opts.Kubo = c.query()
		// Kubo does not get the options that pinfold applies itself.
		for _, name := range []string{"pin-name", "silent", "cid-base", "upgrade-cidv0-in-output", "timeout"} {
			delete(opts.Kubo, name)
		}
	} else if err := c.importerOptions(&opts); err != nil {
		return err
	}
	return c.addFiles(opts)
}

// forwardUnpinned forwards an add that pins nothing. Kubo announces its root only if the client asks for
// that. By default, Kubo 0.40 would even announce the CID of a file that it has only hashed.
func (c *call) forwardUnpinned() error {
	q := c.query()
	if !q.Has("fast-provide-root") {
		q.Set("fast-provide-root", "false")
	}

	r, err := c.send(q, false)
	if err != nil {
		return err
	}
	return c.relay(r)
}

// importerKnows has the options of add that pinfold treats as Kubo does, and those that only the client reads.
var importerKnows = strings.Fields(`
	chunker cid-base cid-version empty-dirs encoding hash inline inline-limit max-directory-links max-file-links max-hamt-fanout
	offline only-hash pin pin-name pinfold-split pinfold-wait preserve-mode preserve-mtime progress raw-leaves silent timeout trickle
	upgrade-cidv0-in-output wrap-with-directory
	api api-auth dereference-args dereference-symlinks hidden ignore ignore-rules-path quiet quieter recursive stdin-name stream-channels`)

// fitsImporter reports whether an add uses nothing that only Kubo can do, such as --nocopy.
func (c *call) fitsImporter() bool {
	for name, value := range c.options {
		if !slices.Contains(importerKnows, name) && !strings.EqualFold(value, "false") {
			return false
		}
	}
	return true
}

func (c *call) importerOptions(o *pinset.AddOptions) error {
	if c.flag("nocopy", false) {
		return errorf("add --nocopy: not available with pinfold's embedded IPFS node")
	}
	for _, other := range []string{"only-hash", "wrap-with-directory"} {
		if c.has("to-files") && c.flag(other, false) {
			return errorf("%s and to-files options are not compatible", other)
		}
	}

	if _, err := chunk.FromString(strings.NewReader(""), c.options["chunker"]); err != nil {
		return err
	}
	if c.has("pin-name") && !c.flag("pin", true) {
		return errorf("pin-name option requires pin to be set")
	}

	o.CIDVersion = int(c.number("cid-version", 0))
	o.Chunker = c.options["chunker"]
	o.OnlyHash = c.flag("only-hash", false)
	o.NoPin = !c.flag("pin", true)
	if c.has("raw-leaves") {
		rawLeaves := c.flag("raw-leaves", false)
		o.RawLeaves = &rawLeaves
	}

	o.NodeDefaults = true
	o.Given.CIDVersion = c.has("cid-version")
	o.Given.Hash = c.has("hash")
	o.Given.Trickle = c.has("trickle")
	return parseLayout(c.options, o)
}

// parseLayout reads the options that change the shape of the DAG. It refuses the same
// combinations as Kubo.
func parseLayout(opts options, o *pinset.AddOptions) error {
	has := func(name string) bool { return opts.flag(name, false) }
	number := func(name string) int { return int(opts.number(name, 0)) }
	l := &o.Layout
	hash := strings.ToLower(opts["hash"])
	if hash == "" {
		hash = "sha2-256"
	}

	code, ok := multihash.Names[hash]
	_, versioned := opts["cid-version"]
	if !ok {
		return fmt.Errorf("unrecognized hash function: %q", hash)
	}

	l.Hash = code
	if code != multihash.SHA2_256 && o.CIDVersion == 0 {
		if versioned {
			return errors.New("CIDv0 only supports sha2-256")
		}
		o.CIDVersion = 1
	}

	l.Trickle = has("trickle")
	l.FileLinks = number("max-file-links")
	l.DirectoryLinks = number("max-directory-links")
	l.Fanout = number("max-hamt-fanout")
	if l.FileLinks < 0 || l.FileLinks == 1 { // a tree whose nodes have only one link would never end
		return fmt.Errorf("max-file-links %d: want at least 2", l.FileLinks)
	}

	l.NoEmptyDirs = !opts.flag("empty-dirs", true)
	if has("inline") {
		l.Inline = int(opts.number("inline-limit", 32))
		if l.Inline > verifcid.DefaultMaxIdentityDigestSize {
			return fmt.Errorf("inline-limit %d exceeds maximum allowed size of %d bytes", l.Inline, verifcid.DefaultMaxIdentityDigestSize)
		}
	}

	l.Mode = os.FileMode(number("mode"))
	if secs := number("mtime"); secs != 0 {
		l.Mtime = time.Unix(int64(secs), int64(number("mtime-nsecs")))
	} else if number("mtime-nsecs") != 0 {
		return errors.New(`option "mtime-nsecs" requires "mtime" to be provided as well`)
	}

	l.KeepMode = has("preserve-mode")
	l.KeepMtime = has("preserve-mtime")
	if l.KeepMode || l.KeepMtime || l.Mode != 0 || !l.Mtime.IsZero() { // such files need UnixFS nodes, because a raw block cannot store the mode and the modification time
		if o.RawLeaves != nil && *o.RawLeaves {
			return errors.New("raw-leaves can't be used with UnixFS metadata like mode or modification time")
		}
		o.RawLeaves = new(bool)
	}
	return nil
}

// addFiles adds the files, and waits until there are as many copies as the client wants.
func (c *call) addFiles(opts pinset.AddOptions) error {
	goal := c.goal(oneCopy)
	dir, err := c.files()
	if err != nil {
		return err
	}

	opts.IsGuarded = c.grant.Has(pinset.ScopeAdmin)
	uploaded := httpserver.NewUpload(c.request, dir, &opts)
	out := c.newStream()
	silent := c.flag("silent", false)
	roots := 0
	mustCount := goal != oneCopy
	var incomplete []cid.Cid // CIDs of new pins that could still lack copies
	for e, err := range httpserver.AfterUpload(c.request, c.s.deps.Cluster.Add(c.ctx, uploaded, opts, pinset.Pin{Owner: c.grant.Owner, Name: opts.Name, Split: c.flag(splitOption, false)})) {
		if err != nil {
			return out.end(plain(err))
		}
		if e.Handover != nil {
			mustCount = true // parts count only when their holders have reported them
			continue         // Kubo has no such message
		}
		if mustCount && opts.IsRoot(e) {
			incomplete = append(incomplete, e.CID)
		}
		if !silent {
			err = out.send(c.newAddedMessage(e))
		}
		if err == nil && c.has("to-files") && c.s.deps.Kubo == nil && e.CID.Defined() && !strings.Contains(e.Path, "/") {
			err = c.copyToFiles(e, uploaded.IsUnnamed(roots), roots)
			roots++
		}
		if err != nil {
			return out.end(err)
		}
	}

	c.body.drainInBackground()

	for _, k := range incomplete {
		if err := c.waitForUpload(c.ctx, k, goal); err != nil {
			return out.end(err)
		}
	}
	return out.end(c.ctx.Err())
}

func (c *call) newAddedMessage(e pinset.Added) kuborpc.Added {
	m := kuborpc.Added{Name: e.Path, Mode: e.Mode, Mtime: e.Mtime, MtimeNsecs: e.MtimeNsecs}
	if !e.CID.Defined() {
		m.Bytes = e.Bytes
		return m
	}
	m.Hash = c.enc.encode(e.CID)
	m.Size = strconv.FormatUint(e.Size, 10)
	if m.Name == e.CID.String() { // Kubo uses the CID as the name of an entry without a name
		m.Name = m.Hash
	}
	return m
}
