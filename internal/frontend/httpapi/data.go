package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	gopath "path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// addOptions reads the options for adding files from the query parameters. The request
// fails if it contains an option of ipfs-cluster or Kubo that pinfold does not support.
func (p params) addOptions() pinset.AddOptions {
	o := pinset.AddOptions{
		CIDVersion: p.integer("cid-version", 0, 0, 1), Chunker: p.Get("chunker"), Wrap: p.flag("wrap-with-directory"),
		Progress: p.flag("progress"), OnlyHash: p.flag("only-hash"), Name: p.Get("name"),
	}
	if p.Get("raw-leaves") != "" {
		raw := p.flag("raw-leaves")
		o.RawLeaves = &raw
	}

	o.Layout.KeepMode = p.flag("preserve-mode")
	o.Layout.KeepMtime = p.flag("preserve-mtime")
	o.Layout.RawContent = p.flag("raw-content")
	if o.Layout.KeepMode || o.Layout.KeepMtime {
		if p.flag("raw-leaves") && !o.Layout.RawContent {
			p.bad("raw-leaves", "false, because raw blocks cannot store times and permissions")
		}
		o.RawLeaves = new(p.flag("raw-leaves"))
	}
	if name := p.Get("pin-name"); name != "" {
		o.Name = name
	}

	o.From = p.Get("from")
	o.NoVersion = p.flag("no-version")
	o.Exact = p.flag("exact")
	if p.Has("unknown-files") {
		o.UnknownFiles = pinset.UnknownFiles(p.oneOf("unknown-files", "ask", "keep", "omit"))
	}
	o.WithoutWithdrawals = p.flag("without-withdrawals")
	if p.Get("private") != "" {
		o.Private = new(p.flag("private"))
	}
	if p.Has("readers") {
		o.Readers = new(strings.FieldsFunc(p.Get("readers"), func(r rune) bool { return r == ',' }))
		if o.Private != nil && !*o.Private {
			p.bad("readers", "no value with private=false")
		}
	}
	if text := p.Get("size"); text != "" {
		var err error
		if o.Size, err = strconv.ParseUint(text, 10, 64); err != nil {
			p.bad("size", "a number of bytes")
		}
	}
	if text := p.Get("version-of"); text != "" {
		var err error
		if o.VersionOf, err = pinset.ParseRoot(text); err != nil || o.From == "" || o.Name == "" {
			p.bad("version-of", "the CID of an item, and from and name as well")
		}
	}

	o.Layout.Trickle = p.oneOf("layout", "balanced", "trickle") == "trickle"
	if name := strings.ToLower(p.Get("hash")); name != "" && name != "sha2-256" {
		code, known := multihash.Names[name]
		if !known || !verifcid.DefaultAllowlist.IsAllowed(code) || code == multihash.IDENTITY {
			p.bad("hash", "a secure hash function, such as sha2-256 or blake3")
		}
		o.Layout.Hash = code
		o.CIDVersion = 1 // CIDs of version 0 support only sha2-256
	}

	o.RenameExisting = p.flag("merge")
	o.Unnamed = p.flag("unnamed")
	o.ReportWaits = p.flag("report-waits")
	o.NodeDefaults = p.flag("node-defaults")
	o.Given.CIDVersion = p.Get("cid-version") != ""
	o.Given.Hash = p.Get("hash") != ""
	o.Given.Trickle = p.Get("layout") != ""
	o.NoPin = p.flag("no-pin") || !p.flagOr("pin", true)
	if p.oneOf("format", "unixfs", "car") == "car" && (o.Wrap || o.OnlyHash) {
		p.bad("format", "unixfs with wrap-with-directory or only-hash")
	}

	p.oneOf("encoding", "json")
	for _, name := range []string{"shard", "nocopy"} {
		if p.flag(name) {
			p.bad(name, "false, because pinfold does not support it")
		}
	}

	for _, name := range []string{"local", "recursive", "quiet", "quieter", "silent"} {
		p.flag(name) // pinfold accepts these options of ipfs-cluster, but ignores them
	}
	return o
}

// changedFiles reads api.ChangedTrailer of a request whose last file was read.
func changedFiles(r *http.Request) (paths []string) {
	if _, isDeclared := r.Trailer[api.ChangedTrailer]; !isDeclared {
		return nil
	}

	_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, 1<<10)) // after an error, there is no trailer
	for escaped := range strings.FieldsSeq(r.Trailer.Get(api.ChangedTrailer)) {
		if path, err := url.QueryUnescape(escaped); err == nil {
			paths = append(paths, strings.TrimPrefix(path, "/"))
		}
	}
	return paths
}

// add adds the uploaded files to the cluster and pins them. It reports each file while
// the client still sends the next ones, so that the client can show the progress.
func (s *Server) add(c *call) error {
	opts := c.params.addOptions()
	stream := c.params.flagOr("stream-channels", true)
	goal := c.params.copiesGoal()
	if goal.Quorum != pinner.None && (opts.OnlyHash || opts.NoPin) {
		c.params.bad("wait", "no value, because this request pins nothing")
	}

	if opts.Readers != nil || c.params.flag("private") {
		if !c.caller().Admin {
			return pinset.Forbidden("%s may not add private items: that needs scope admin", c.caller().Name)
		}
		if c.params.Get("format") == "car" {
			c.params.bad("format", "unixfs with private")
		}
		opts.Changed = func() []string { return changedFiles(c.r) }
	}

	var template pinset.Pin
	if err := c.setOptions(&template, pinset.Pin{}); err != nil {
		return err
	}

	template.Name = opts.Name
	template.Owner = c.requestOwner()
	opts.NamePrefix = c.grant.NamePrefix
	opts.IsGuarded = c.caller().Admin && !c.params.flag("checked")
	if c.params.flag("own") && template.Owner == "" { // another owner has only one pin of a CID, and nobody else changes it
		opts.From = pinset.FromProgram
		opts.NoVersion = true
	}
	opts.Named = slices.Collect(maps.Keys(c.params.Values))
	if c.isForeign { // its clients send empty values for all options, and expect that these two are replaced
		opts.Named = []string{"meta-*", "origins"}
	}

	check := template
	check.CID = cid.MustParse("QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn") // Validate needs a CID, so use any valid one until the real CID is known
	if err := check.Validate(); err != nil {
		return err
	}

	dir, err := httpserver.Form(c.upload(), c.r.Header.Get("Content-Type"))
	if err != nil {
		return err
	}

	dir = httpserver.NewUpload(c.r, dir, &opts)
	add := c.daemon.Add
	if c.params.Get("format") == "car" {
		add = c.daemon.AddCARs
	}

	added := httpserver.AfterUpload(c.r, add(c.ctx(), dir, opts, template))
	if goal.Quorum != pinner.None {
		added = c.thenWait(added, opts, template.Owner, goal)
	}

	object := func(a pinset.Added) api.Added {
		o := api.NewAdded(a)
		if opts.IsRoot(a) {
			if p, err := c.daemon.PinOf(c.ctx(), a.CID, template.Owner); err == nil { // the pin can already have been removed again
				o.Allocations = c.daemon.Allocate(p)
			}
		}
		return o
	}
	if !stream {
		all := []api.Added{} // leave out progress reports, as ipfs-cluster does
		for a, err := range added {
			if err != nil {
				return err
			}
			if a.CID.Defined() {
				all = append(all, object(a))
			}
		}
		return c.json(all, nil)
	}

	c.w.Header().Set("X-Chunked-Output", "1")
	return jsonLines(c, added, object)
}

// thenWait yields what is added, and then waits until each root has its copies.
func (c *call) thenWait(added iter.Seq2[pinset.Added, error], opts pinset.AddOptions, owner string, goal pinner.Goal) iter.Seq2[pinset.Added, error] {
	return func(yield func(pinset.Added, error) bool) {
		var roots []pinset.Pin
		for a, err := range added {
			if !yield(a, err) || err != nil {
				return
			}
			if opts.IsRoot(a) {
				roots = append(roots, pinset.Pin{CID: a.CID, Owner: owner})
			}
		}

		for _, root := range roots {
			if err := c.s.deps.Pinner.Wait(c.ctx(), pinner.Result{Pin: root}, goal, nil); err != nil {
				yield(pinset.Added{}, err)
				return
			}
		}
	}
}

// addToFolder adds the uploaded files to a folder, as a new version of its item.
func (s *Server) addToFolder(c *call) error {
	at := api.FolderAdd{CID: c.cid(), Path: c.params.Get("path"), Owner: c.params.Get("owner"), Replace: c.params.flag("replace")}
	at.IsChecked = c.params.flag("checked")
	at.IsPlain = !c.params.flagOr("private", true)
	if c.params.flag("private") {
		c.params.bad("private", "false, because the files of a private item cannot be changed one by one")
	}
	dir, err := httpserver.Form(c.upload(), c.r.Header.Get("Content-Type"))
	if err != nil {
		return err
	}
	return c.json(c.daemon.AddToFolder(c.ctx(), c.caller(), at, dir))
}

// data responds with the bytes of a file, a tar archive, or the entries of a directory.
func (s *Server) data(c *call) error {
	format := c.params.oneOf("format", "raw", "tar", "car", "list", "links", "stat")
	media := c.params.Get("type")
	offset, err := strconv.ParseInt(cmp.Or(c.params.Get("offset"), "0"), 10, 64)
	if err != nil || offset < 0 || offset > 0 && (media != "" || cmp.Or(format, "raw") != "raw") {
		c.params.bad("offset", "a number of bytes, and only with the format raw")
	}
	if media != "" && !mediaType.MatchString(media) {
		c.params.bad("type", "the content type of an image, audio or video, such as image/png")
	}

	entry, err := pinset.ParseRoot(c.params.Get("entry"))
	if err != nil && c.params.Get("entry") != "" {
		c.params.bad("entry", "a CID")
	}

	at, err := parseAddress(c.arg)
	if err != nil {
		return err
	}

	if c.params.flag("browse") || format == "list" && !entry.Defined() {
		c.r = c.r.WithContext(browse.Mark(c.ctx(), browse.Files))
	}
	if !entry.Defined() {
		at = at.Existing(func(path string) error {
			_, err := c.daemon.Stat(c.ctx(), path)
			return err
		})
	}

	path := "/ipfs/" + at.String()
	if format == "car" {
		return c.car(path)
	}
	if format == "links" {
		return jsonLines(c, c.daemon.BlockLinks(c.ctx(), path), api.NewLink)
	}
	if format == "list" && entry.Defined() {
		return jsonLines(c, c.daemon.ListEntry(c.ctx(), path, entry), api.NewLink)
	}
	if format == "list" {
		return jsonLines(c, c.daemon.List(c.ctx(), path), api.NewLink)
	}
	if format == "stat" {
		return c.json(c.stat(at))
	}

	node, err := c.open(path, entry)
	if err != nil {
		return err
	}
	defer node.Close()

	switch n := node.(type) {
	case files.File:
		if content, canSeek := n.(io.ReadSeeker); canSeek && media != "" {
			return c.media(content, media)
		}
		if format != "tar" {
			return c.file(n, path, offset)
		}
	case files.Directory:
		if format != "tar" {
			return pinset.Invalid("%s is a directory, but only files can be sent as raw data", path).WithHint("add ?format=tar or ?format=list")
		}
	}
	return c.tar(node, gopath.Base(path), path)
}

// stat describes the entry at an address. A root has the permissions and the date from its pins, unless it has its own.
func (c *call) stat(at pinset.Address) (api.Link, error) {
	l, err := c.daemon.Stat(c.ctx(), "/ipfs/"+at.String())
	if err != nil || at.Path != "" || l.Dir {
		return api.NewLink(l), err
	}

	pins, err := c.daemon.PinsOf(c.ctx(), at.Root)
	kept := pinset.AttributesOf(c.caller().VisiblePins(pins))
	own := pinset.Attributes{Mode: l.Mode, ModTime: l.ModTime}
	l.Mode, l.ModTime = cmp.Or(own.Mode, kept.Mode), cmp.Or(own.ModTime, kept.ModTime)
	link := api.NewLink(l)
	link.InPin = own == pinset.Attributes{} && kept != own
	return link, err
}

func (c *call) open(path string, entry cid.Cid) (files.Node, error) {
	switch {
	case c.params.flag("preview"):
		return c.daemon.Preview(c.ctx(), path)
	case entry.Defined():
		return c.daemon.OpenEntry(c.ctx(), path, entry)
	}
	return c.daemon.Open(c.ctx(), path)
}

// mediaType matches the content types that browsers display without running scripts.
var mediaType = regexp.MustCompile(`^(image|audio|video)/[a-z0-9.-]+$`)

// media responds with a file that a web page shows. Browsers request videos in parts.
func (c *call) media(f io.ReadSeeker, kind string) error {
	c.protectData(kind)
	c.code = http.StatusOK
	http.ServeContent(c.w, c.r, "", time.Time{}, f)
	return nil
}

// protectData keeps browsers from displaying data of users as a page of this API.
func (c *call) protectData(kind string) {
	h := c.w.Header()
	h.Set("Content-Type", kind)
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("Content-Disposition", "attachment")
}

// beginData sends the headers of a download, and reports whether the client accepts
// trailers.
func (c *call) beginData(kind string, size int64) (trailers bool) {
	c.protectData(kind)
	h := c.w.Header()
	if size >= 0 {
		h.Set("X-Content-Length", strconv.FormatInt(size, 10))
	}
	if trailers = httpserver.AsksForTrailers(c.r); trailers {
		h.Set("Trailer", api.TrailerError+", "+api.TrailerProblem)
	} else if size >= 0 {
		h.Set("Content-Length", strconv.FormatInt(size, 10))
	}

	c.code = http.StatusOK
	c.w.WriteHeader(http.StatusOK)
	return trailers
}

// endData ends a download. It reports an error in the trailer, or by closing the
// connection early if the client does not accept trailers.
func (c *call) endData(trailers bool, err error) error {
	switch {
	case trailers:
		c.setTrailer(err)
	case err != nil:
		c.s.cfg.Log.Debug("download interrupted", "path", c.loggedPath(), "kind", pinset.KindOf(err))
		httpserver.BreakOff(c.w, c.r, nil)
	}
	return nil
}

func (c *call) file(f files.File, path string, offset int64) error {
	size, err := f.Size()
	if err != nil {
		size = -1
	}
	if offset > 0 {
		content, canSeek := f.(io.Seeker)
		if !canSeek || offset > size {
			return pinset.Invalid("read %s: the file has no offset %d", path, offset)
		}
		if _, err := content.Seek(offset, io.SeekStart); err != nil {
			return pinset.Wrap(pinset.KindOf(err), err, "read %s", path)
		}
		size -= offset
	}

	trailers := c.beginData("application/octet-stream", size)
	_, err = io.Copy(c.w, f)
	return c.endData(trailers, pinset.Wrap(pinset.KindOf(err), err, "read %s", path))
}

func (c *call) tar(node files.Node, name, path string) error {
	trailers := c.beginData("application/x-tar", -1)
	w, err := files.NewTarWriter(c.w)
	if err == nil {
		err = w.WriteFile(node, name)
	}
	if err == nil {
		err = w.Close()
	}
	return c.endData(trailers, pinset.Wrap(pinset.KindOf(err), err, "read %s", path))
}

func (c *call) car(path string) error {
	file, err := c.daemon.OpenCAR(c.ctx(), path)
	if err != nil {
		return err
	}
	defer file.Close()

	trailers := c.beginData("application/vnd.ipld.car", -1)
	_, err = io.Copy(c.w, file)
	return c.endData(trailers, pinset.Wrap(pinset.KindOf(err), err, "read %s", path))
}

func (s *Server) gc(c *call) error {
	c.params.flag("local")
	before, err := c.daemon.RepoStat(c.ctx())
	if err != nil {
		return err
	}

	defer c.beginWork(pinset.WorkGC, "deleting", 0)()
	return s.listBlocks(c, Daemon.GC, func() string {
		after, err := c.daemon.RepoStat(c.ctx())
		if err != nil || after.Used >= before.Used { // the freed space is unknown, for example because the node has fetched other data in the meantime
			return ""
		}
		return `,"freed":` + strconv.FormatUint(before.Used-after.Used, 10)
	})
}

func (s *Server) verify(c *call) error {
	before, _ := c.daemon.RepoStat(c.ctx()) // after an error, the total is not known
	defer c.beginWork(pinset.WorkVerify, "checking", before.Used)()

	return s.listBlocks(c, Daemon.Verify, func() string {
		fields := `,"time":` + quote(s.now().UTC().Format(time.RFC3339))
		if stat, err := c.daemon.RepoStat(c.ctx()); err == nil {
			fields += `,"bytes":` + strconv.FormatUint(stat.Used, 10)
		}
		return fields
	})
}

// beginWork shows the progress of the request in GET /progress, until end is called.
func (c *call) beginWork(kind, step string, totalBytes uint64) (end func()) {
	ctx, end := c.daemon.Work().Begin(c.ctx(), kind, "")
	progress.Step(ctx, step, 0, totalBytes)
	c.r = c.r.WithContext(ctx)
	return end
}

// listBlocks runs the function list and responds with the CIDs that it yields. The JSON
// has the format in which ipfs-cluster lists the blocks that a garbage collection has
// removed.
func (s *Server) listBlocks(c *call, list func(Daemon, context.Context) iter.Seq2[cid.Cid, error], extraFields func() string) error {
	self := c.daemon.Self(c.ctx())
	id, name := quote(self.ID.String()), quote(self.Name)
	st := c.stream("application/json")
	_ = st.Append(func(b []byte) []byte {
		return append(b, `{"peer_map":{`+id+`:{"peer":`+id+`,"peername":`+name+`,"keys":[`...)
	})
	comma := ""
	var failed error
	for key, err := range list(c.daemon, c.ctx()) {
		if err == nil {
			err = st.Append(func(b []byte) []byte { return append(b, comma+`{"key":"`+key.String()+`"}`...) })
		}
		if err != nil {
			failed = err
			break
		}
		comma = ","
		progress.Block(c.ctx())
	}

	end := `]` + extraFields() + `}}}`
	if failed != nil {
		end = `],"error":` + quote(failed.Error()) + `}}}`
	}

	_ = st.Append(func(b []byte) []byte { return append(b, end+"\n"...) })
	st.end(failed)
	return nil
}

func quote(s string) string {
	q, _ := json.Marshal(s) // cannot fail for a string
	return string(q)
}

// upload returns the body of the request, which can be read after the response has begun.
func (c *call) upload() io.Reader {
	duplex := httpserver.NewDuplex(c.w, c.r)
	c.w = duplex // ServeHTTP closes it
	return uploadBody{duplex}
}

// uploadBody blames the client for a body that cannot be read.
type uploadBody struct{ io.Reader }

func (b uploadBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if err == io.EOF {
		return n, err
	}
	return n, pinset.Wrap(pinset.KindInvalid, err, "read the request")
}
