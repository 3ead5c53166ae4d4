package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// upload is one request of `pinfold add`. Its items come from the same folder.
type upload struct {
	items   []newItem
	options url.Values
}

type uploads []upload

// newItem is a pin that `pinfold add` will make. It has one input, unless the inputs are wrapped.
type newItem struct {
	cluster.NewName
	inputs    inputs
	versionOf cid.Cid // set if the user has chosen an item of another member or folder
}

// planUploads divides the inputs among requests. It asks the user about names that another member
// or another folder has used.
func planUploads(c *cli.Context, running *restclient.Client, ins inputs, options url.Values) (uploads, error) {
	items := newItems(c, ins)
	var names []cluster.NewName
	for _, item := range items {
		if !c.Bool("only-hash") {
			names = append(names, item.NewName)
		}
	}

	conflicts, err := nameConflicts(c, running, names)
	if err != nil {
		return nil, err
	}

	continued, err := nameConflicts(c, running, ownNames(names))
	if err != nil {
		return nil, err
	}

	var jobs []guardJob
	for i := range items {
		item := &items[i]
		if other, isChosen := item.chosenVersion(c, conflicts); isChosen {
			item.versionOf = other.CID
			continued[item.Name] = other
			if err := item.inputs.inheritPatterns(c, other); err != nil {
				return nil, err
			}
		}
		warnOfReplacedConflicts(c, running, itemOfPin(c, running, continued[item.Name]))

		last := item.lastVersion(c, running)
		if err := item.inputs.settleHidden(c, running, last); err != nil {
			return nil, err
		}
		for _, in := range item.inputs {
			jobs = append(jobs, guardJob{input: in, item: privacy.JobItem{NewName: item.NewName, VersionOf: item.versionOf, Readers: in.readers(c)}, newest: last(in)})
		}
	}

	isChecked, err := keepBack(c, running, jobs)
	if err != nil {
		return nil, err
	}
	if isChecked {
		options.Set("checked", "true")
	}
	return groupUploads(c, items, options), nil
}

// chosenVersion returns the item of another computer, member or folder that the user continues, if any.
func (item newItem) chosenVersion(c *cli.Context, conflicts map[string]pinset.Pin) (_ pinset.Pin, isChosen bool) {
	if recalled := item.inputs[0].recalled; recalled != nil {
		return recalled.Version, true
	}
	other, isTaken := conflicts[item.Name]
	return other, isTaken && wantsVersion(c, other)
}

// groupUploads puts the items with the same options into one request.
func groupUploads(c *cli.Context, items []newItem, options url.Values) (uploads uploads) {
	wantsWhole := c.IsSet("split") && !c.Bool("split")
	for _, item := range items {
		if len(item.inputs.readable()) == 0 {
			continue
		}

		options := maps.Clone(options)
		options.Set("from", item.From)
		if addsPrivate(c) || item.versionOf.Defined() {
			options.Set("name", item.Name)
		}
		if item.versionOf.Defined() {
			options.Set("version-of", item.versionOf.String())
		}
		if readers := item.inputs[0].readers(c); readers != nil {
			options.Set("readers", strings.Join(*readers, ","))
		}

		if size := item.size(); size >= folder.LargeFile && !wantsWhole {
			options.Set("size", strconv.FormatUint(size, 10))
		}

		hasFolder := slices.ContainsFunc(item.inputs.trees(), (*folder.Tree).IsDir)
		if hasFolder && !c.Bool("like-ipfs") {
			options.Set("preserve-mtime", cmp.Or(options.Get("preserve-mtime"), "true"))
		}
		if (hasFolder || item.wrapsFiles(c)) && !c.Bool("like-ipfs") {
			options.Set("preserve-mode", cmp.Or(options.Get("preserve-mode"), "true"))
			options.Set("raw-content", "true")
		}

		if last := len(uploads) - 1; last >= 0 && uploads[last].options.Encode() == options.Encode() {
			uploads[last].items = append(uploads[last].items, item)
		} else {
			uploads = append(uploads, upload{[]newItem{item}, options})
		}
	}
	return uploads
}

// wrapsFiles reports whether the item is a new directory whose files keep their permissions. Its pin has only those of the root.
func (item newItem) wrapsFiles(c *cli.Context) bool {
	keepsModes := !c.IsSet("preserve-mode") || c.Bool("preserve-mode")
	return c.Bool("wrap-with-directory") && keepsModes && len(item.inputs.trees()) > 0
}

// inheritPatterns gives a folder the patterns with which an item was added from another path.
func (ins inputs) inheritPatterns(c *cli.Context, item pinset.Pin) (err error) {
	in := ins[0]
	if in.isStdin() || !in.tree.IsDir() || c.Bool("wrap-with-directory") {
		return nil
	}
	if in.patterns, err = in.folderPatterns(c, new(api.RefOf(item))); err != nil {
		return err
	}
	return in.tree.Ignore(in.patterns)
}

// rememberPatterns lets the peer note the items that the folders with patterns have become, because their names can change.
func (all uploads) rememberPatterns(c *cli.Context) error {
	for _, u := range all {
		for _, item := range u.items {
			if in := item.inputs[0]; len(in.patterns) > 0 && in.tree.IsDir() && !c.Bool("only-hash") {
				if _, err := in.folderPatterns(c, new(api.VersionRef)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// ownNames returns the names with which nameConflicts finds the items that the data continues.
func ownNames(names []cluster.NewName) []cluster.NewName {
	own := slices.Clone(names)
	for i := range own {
		own[i].Own = true
	}
	return own
}

// newItems returns the name of each pin, and where its data comes from. Both together identify
// the path.
func newItems(c *cli.Context, ins inputs) (items []newItem) {
	if c.Bool("wrap-with-directory") {
		var paths []string
		for _, in := range ins {
			paths = append(paths, in.path)
		}
		return []newItem{{NewName: cluster.NewName{Name: c.String("name"), From: cluster.HashPaths("wrap", paths...)}, inputs: ins}}
	}
	for _, in := range ins.readable() {
		items = append(items, newItem{NewName: cluster.NameAt(in.itemName(c), in.path), inputs: inputs{in}})
	}
	return items
}

func (item newItem) size() (bytes uint64) {
	for _, t := range item.inputs.trees() {
		bytes += t.Size()
	}
	return bytes
}

// lastVersion returns what each input was in the version that a new item continues. It asks the peer only when that is read.
func (item newItem) lastVersion(c *cli.Context, running *restclient.Client) func(input) *folder.Version {
	root := func() (cid.Cid, error) {
		if item.versionOf.Defined() {
			return item.versionOf, nil
		}
		own, err := nameConflicts(c, running, []cluster.NewName{{Name: item.Name, From: item.From, Own: true}})
		return own[item.Name].CID, err
	}

	var paths sync.Map // the entries of a private item are read by their paths
	pathOf := func(k cid.Cid) string {
		at, _ := paths.LoadOrStore(k, k.String())
		return at.(string)
	}

	list := func(dir cid.Cid) iter.Seq2[pinset.Link, error] {
		return func(yield func(pinset.Link, error) bool) {
			for l, err := range running.List(c.Context, pathOf(dir)) {
				link := storedLink(l)
				if private.IsMadeUp(link.CID) {
					paths.Store(link.CID, pathOf(dir)+"/"+link.Name)
				}
				if !yield(link, err) {
					return
				}
			}
		}
	}

	read := func(file cid.Cid) (io.ReadCloser, error) {
		body, _, err := running.Preview(c.Context, pathOf(file))
		return body, err
	}
	root = sync.OnceValues(root)
	return func(in input) *folder.Version {
		return &folder.Version{Root: root, List: list, Read: read, Dir: in.pathInItem(c)}
	}
}

// pathInItem returns where an input is in its item.
func (in input) pathInItem(c *cli.Context) string {
	if c.Bool("wrap-with-directory") || c.IsSet("to") {
		return in.name
	}
	return ""
}

// changed returns the paths in their item of the files that changed while they were read.
func (ins inputs) changed(c *cli.Context) (paths []string) {
	for _, in := range ins {
		if in.isStdin() {
			continue
		}
		for _, at := range in.tree.Changed() {
			paths = append(paths, path.Join(in.pathInItem(c), at))
		}
	}
	return paths
}

func storedLink(l api.Link) pinset.Link {
	k, _ := cid.Decode(l.CID) // the peer has written it
	return pinset.Link{Name: cmp.Or(string(l.RawName), l.Name), CID: k, Size: l.Size, Dir: l.Dir, Target: string(l.Target),
		Mode: fs.FileMode(l.Mode), ModTime: l.ModTime, Missing: l.Missing}
}

// open returns the entries of a request. Each file is opened when the request reaches it.
func (u upload) open(c *cli.Context, running *restclient.Client) files.Directory {
	var ins inputs
	var versions []*folder.Version // for each input
	for _, item := range u.items {
		ins = append(ins, item.inputs...)
		last := item.lastVersion(c, running)
		for _, in := range item.inputs {
			versions = append(versions, last(in))
		}
	}

	return folder.Lazy(len(ins), func(i int) (string, files.Node, error) {
		in := ins[i]
		if in.isStdin() {
			return "", files.NewReaderFile(c.App.Reader), nil
		}
		node, err := in.tree.Open(c.Context, folder.Import{Last: versions[i].Open, MayRetry: !ins.hasStdin()})
		return in.name, node, err
	})
}

// mayRetry reports whether a request has failed in the middle of a file, and can be sent again.
// See folder.Tree.Retry.
func (u upload) mayRetry() (broken bool) {
	for _, item := range u.items {
		if item.inputs.hasStdin() {
			return false
		}
		for _, t := range item.inputs.trees() {
			broken = t.Retry() || broken
		}
	}
	return broken && slices.ContainsFunc(u.items, func(item newItem) bool { return len(item.inputs.readable()) > 0 })
}

// nameConflicts returns the newest pin of each name that only another member or folder has used.
func nameConflicts(c *cli.Context, running *restclient.Client, names []cluster.NewName) (map[string]pinset.Pin, error) {
	conflicts := map[string]pinset.Pin{}
	for part := range slices.Chunk(names, 1000) {
		q := cluster.NameQuery{Names: part}
		if c.IsSet("owner") {
			q.Owner = new(c.String("owner"))
		}
		if part[0].Name == "" && len(names) == 1 {
			break
		}

		pins, err := running.Call(c.Context, cluster.FindNameConflicts, q)
		if err != nil && pinset.KindOf(err) != pinset.KindForbidden { // a token that may only add cannot read names
			return nil, err
		}

		for _, p := range pins {
			conflicts[p.Name] = p
		}
	}
	return conflicts, nil
}

// wantsVersion reports whether new data should become a version of an item that another member or
// another folder has added. Without a terminal, both are kept.
func wantsVersion(c *cli.Context, other pinset.Pin) bool {
	if c.Bool("new-version") {
		return true
	}
	taken := fmt.Sprintf("%q was added by another member or from another folder, on %s", other.Name, other.Created.Local().Format("2006-01-02"))
	if ask := asker(c); ask != nil {
		return ask(taken + ".\nMake a new version of it? With no, both keep the name.")
	}
	printProblem(c.App.ErrWriter, "note", taken+"; both keep the name")
	printProblem(c.App.ErrWriter, "hint", "to make a new version of it, use --new-version; to choose another name, use --name")
	return false
}

// reportChanged records the files that changed while they were read, if a is the root of an item.
func (u upload) reportChanged(c *cli.Context, running *restclient.Client, a api.Added) error {
	for _, item := range u.items {
		root := string([]rune(item.inputs[0].name)) // JSON replaces what is not UTF-8
		if c.Bool("wrap-with-directory") {
			root = ""
		}
		if a.Name == root {
			return reportChanged(c, running, *a.CID, item.inputs.changed(c), func(p pinset.Pin) bool { return p.Name == item.Name })
		}
	}
	return nil
}

// answer asks the question in the peer's refusal of a request, and changes the request. It reports whether that is to be sent again.
func (u upload) answer(c *cli.Context, refusal error) bool {
	if errors.Is(refusal, pinset.ErrMayBePrivate) { // the standard input cannot be sent again, and the peer cannot take a no
		return false
	}
	yes, err := askAboutFolder(c, refusal)
	switch {
	case err != nil:
		return false
	case errors.Is(refusal, pinset.ErrUnknownFiles) && yes:
		u.options.Set("unknown-files", string(pinset.OmitUnknown))
	case errors.Is(refusal, pinset.ErrUnknownFiles):
		u.options.Set("unknown-files", string(pinset.KeepUnknown))
	case !yes:
		return false
	case errors.Is(refusal, pinset.ErrClosedWithdrawals):
		u.options.Set("without-withdrawals", "true")
	default:
		u.options.Set("exact", "true")
	}
	return true
}

// changedIfPrivate returns nil for a plain upload, whose pins name its changed files. A private one has a single item.
func (u upload) changedIfPrivate(c *cli.Context) func() []string {
	if !addsPrivate(c) {
		return nil
	}
	return func() []string { return u.items[0].inputs.changed(c) }
}

// uploadAll sends the requests one after the other.
func uploadAll(c *cli.Context, running *restclient.Client, uploads []upload) iter.Seq2[api.Added, error] {
	return func(yield func(api.Added, error) bool) {
		for next := 0; next < len(uploads); next++ {
			u := uploads[next]
			for a, err := range running.AddChanging(c.Context, u.open(c, running), u.options, u.changedIfPrivate(c)) {
				if err == nil && a.CID != nil {
					err = u.reportChanged(c, running, a)
				}
				if err != nil && (u.answer(c, err) || u.mayRetry()) {
					next--
					break
				}
				if !yield(a, err) || err != nil {
					return
				}
			}
		}
	}
}
