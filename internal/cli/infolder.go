package cli

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

// `pinfold add --to` and `pinfold pin rm NAME/PATH` change single files in a folder. They send the
// same requests as the web page.

// findInFolder returns the file or folder that an argument of the form NAME[/PATH] stands for. It
// says so if a change will first merge a conflict.
func findInFolder(c *cli.Context, running *restclient.Client, s selection, arg string) (api.FolderChange, error) {
	at, item, err := findFolder(c, running, s, arg)
	noteMerge(c, item)
	return at, err
}

func noteMerge(c *cli.Context, item pinset.Item) {
	for _, i := range item.Conflicts {
		printProblem(c.App.ErrWriter, "note", fmt.Sprintf("a change of %q also brings in the files of version %d, which was made at the same time as the newest", item.Name, item.Versions[i].VersionNumber()))
	}
}

// findFolder is like findInFolder, but prints nothing. It returns the item if arg has its name.
func findFolder(c *cli.Context, running *restclient.Client, s selection, arg string) (api.FolderChange, pinset.Item, error) {
	at, item, err := findFolderAsTyped(c, running, s, arg)
	if err == nil {
		_, at.Path, _ = strings.Cut(storedPath(c, running, at.CID.String()+"/"+at.Path), "/")
	}
	return at, item, err
}

// findFolderAsTyped is findFolder, but leaves the accents of the path alone.
func findFolderAsTyped(c *cli.Context, running *restclient.Client, s selection, arg string) (api.FolderChange, pinset.Item, error) {
	path, versions, err := findVersions(c, running, s.toChange(arg))
	if err != nil {
		return api.FolderChange{}, pinset.Item{}, err
	}

	root, below, _ := strings.Cut(path, "/")
	at := api.FolderChange{CID: cid.MustParse(root), Path: below}
	item := pinset.Item{Versions: versions}.Newest()
	if len(versions) == 0 {
		if item, err = findItemToChange(c, running, s, root); err != nil {
			return at, pinset.Item{}, err
		}
		item.Owner = *cmp.Or(s.owner, &item.Owner)
	}

	at.Owner = item.Owner
	return at, itemOf(versions), nil
}

// statInFolder describes the entry that findInFolder has returned for arg.
func statInFolder(c *cli.Context, running *restclient.Client, arg string, at api.FolderChange) (api.Link, error) {
	for name := range strings.SplitSeq(at.Path, "/") {
		if name == "." || name == ".." {
			return api.Link{}, pinset.Invalid("%s: a path inside an item cannot contain %q", arg, name)
		}
	}
	entry, err := running.Stat(c.Context, at.CID.String()+"/"+at.Path)
	if errors.Is(err, pinset.ErrNoSuchPath) {
		item := strings.TrimSuffix(strings.TrimRight(arg, "/"), "/"+at.Path)
		return entry, pinset.NotFound("%q has no file or folder %q", item, at.Path).WithCause(pinset.ErrNoSuchPath).WithHint("list its files with: %s", pinset.DoLs.With("-r", shell.Quote(item)))
	}
	return entry, err
}

// addToFolder is `pinfold add --to`.
func addToFolder(c *cli.Context, running *restclient.Client, ins inputs, copies *copyWait) error {
	if err := checkAddToFolder(c, ins); err != nil {
		return err
	}
	target := c.String("to")
	at, item, err := findFolder(c, running, selectionOf(c), target)
	if err == nil && !item.Newest().IsFollowedFolder() { // an inbox needs no data of its folder
		noteMerge(c, item)
		err = checkIsNoFileAt(c, running, target, at)
	}
	if err != nil {
		return err
	}

	if err := ins.settleHidden(c, running, func(input) *folder.Version { return folder.NoVersion() }); err != nil {
		return err
	}

	request := api.FolderAdd{FolderChange: at, Replace: c.Bool("replace"), IsPlain: saysPlain(c)}
	last := newItem{versionOf: at.CID}.lastVersion(c, running)
	var jobs []guardJob
	for _, in := range ins {
		newest := last(in)
		newest.Dir = path.Join(at.Path, in.name)
		jobs = append(jobs, guardJob{input: in, item: privacy.JobItem{Into: api.VersionRef{CID: at.CID.String(), Owner: at.Owner}}, newest: newest})
	}
	if request.IsChecked, err = keepBack(c, running, jobs); err != nil {
		return err
	}

	made, err := sendToFolder(c, running, request, ins)
	if err != nil {
		return err
	}

	changed := ins.changed(c)
	for i, name := range changed {
		changed[i] = renamedPath(made, path.Join(at.Path, name))
	}
	if err := reportChanged(c, running, made.CID, changed, func(p pinset.Pin) bool { return p.Owner == made.Owner }); err != nil {
		return err
	}

	printRenamed(c, made)
	text := fmt.Sprintf("added to %s; the new version is %s", target, made.CID)
	if len(made.Replaced) > 0 {
		text += "\nreplaced " + oneLine(pinset.NamePaths(made.Replaced, len(made.Replaced))) + "; the version before is " + made.Before
	}
	if made.WaitsFor != "" {
		text = fmt.Sprintf("sent to the inbox of %s, where the cluster keeps it until %s accepts it: %s", oneLine(item.Name), oneLine(made.WaitsFor), made.CID)
	}
	if made.CID == made.Before {
		text = target + map[bool]string{false: " already has these files", true: " has not changed"}[len(made.LeftOut) > 0]
	}
	if err := printVersion(c, made, text); err != nil {
		return err
	}

	err = ins.printSummary(c)
	copies.note(&api.Added{CID: &made.CID})
	copies.query.Set("owner", made.Owner)
	return cmp.Or(copies.await(c, running), err)
}

// checkIsNoFileAt returns an error if the target of --to is a file, or below one. It may be missing.
func checkIsNoFileAt(c *cli.Context, running *restclient.Client, target string, at api.FolderChange) error {
	for {
		entry, err := statInFolder(c, running, target, at)
		switch {
		case errors.Is(err, pinset.ErrNoSuchPath) && at.Path != "":
			at.Path = strings.TrimPrefix(path.Dir("/"+at.Path), "/")
		case err == nil && !entry.Dir:
			return pinset.Invalid("%s is a file, and --to needs a folder", cmp.Or(at.Path, target))
		default:
			return err
		}
	}
}

// renamedPath returns the path that an added file has got, such as "a (2).jpg" for "a.jpg".
func renamedPath(made api.NewVersion, at string) string {
	for _, other := range made.Renamed {
		number := strings.LastIndex(other, " (")
		if number >= 0 && spelling.Alike(other[:number], strings.TrimSuffix(at, path.Ext(at))) && strings.HasSuffix(other, ")"+path.Ext(at)) {
			return other
		}
	}
	return at
}

func printRenamed(c *cli.Context, made api.NewVersion) {
	for _, path := range made.Renamed {
		printProblem(c.App.ErrWriter, "note", fmt.Sprintf("a name was taken, so the new file is %q", path))
	}
	if len(made.Renamed) > 0 && c.IsSet("to") && !c.Bool("replace") {
		printProblem(c.App.ErrWriter, "hint", "to correct a file, use --replace")
	}
}

// checkAddToFolder refuses what makes sense only for a new pin.
func checkAddToFolder(c *cli.Context, ins inputs) error {
	if ins.hasStdin() {
		return pinset.Invalid("--to needs files with names, and the standard input has none").WithHint("save the data in a file first")
	}
	refused := []string{"new-version", "like-ipfs", "exact"}
	for _, f := range slices.Concat(pinFlags(), importFlags()) {
		refused = append(refused, f.Names()[0])
	}

	for _, name := range refused {
		if name != "owner" && c.IsSet(name) {
			return pinset.Invalid("--%s does not work with --to", name).WithHint("leave it out: the new version keeps the options of the item")
		}
	}
	return nil
}

// sendToFolder uploads the inputs. If a file fails in the middle, it tries again without that file.
func sendToFolder(c *cli.Context, running *restclient.Client, at api.FolderAdd, ins inputs) (api.NewVersion, error) {
	bar := ins.progressBar(c)
	defer bar.Clear()
	counting := folder.Import{MayRetry: true, Wrap: func(_ string, f files.File) files.Node {
		bar.Add(1, 0)
		return countedFile{f, bar}
	}}
	for {
		made, err := running.AddToFolder(c.Context, at, folder.Lazy(len(ins), func(i int) (string, files.Node, error) {
			node, err := ins[i].tree.Open(c.Context, counting)
			return ins[i].name, node, err
		}))
		if err == nil || !(upload{items: []newItem{{inputs: ins}}}).mayRetry() {
			return made, err
		}
		bar.change(func(w *pinset.Work) { w.Files, w.Bytes = 0, 0 })
	}
}

// countedFile moves a progress bar while it is read.
type countedFile struct {
	files.File
	bar *progressBar
}

func (f countedFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	f.bar.Add(0, int64(n))
	return n, err
}

// printVersion prints the result of a change as text, unless an option asks for another form.
func printVersion(c *cli.Context, made api.NewVersion, text string) error {
	if c.Bool("json") {
		return printJSON(c, made)
	}
	if c.Bool("quiet") || c.Bool("quieter") {
		text = made.CID
	}
	_, err := fmt.Fprintln(c.App.Writer, text)
	if len(made.LeftOut) > 0 {
		printProblem(c.App.ErrWriter, "warning", pinset.NameLeftOut(made.LeftOut))
	}
	if made.WasNumber > 0 {
		printProblem(c.App.ErrWriter, "note", cluster.Renumbered(made.WasNumber, made.Number))
	}
	printEnd(c, "the new version", made.ExpireAt)
	return err
}

// removesFiles reports whether the arguments of `pinfold pin rm` are paths inside items, and not
// whole items. It returns an error if that is not clear.
func removesFiles(c *cli.Context, running *restclient.Client, s selection, args []string) (bool, error) {
	paths := 0
	for _, arg := range args {
		isPath, err := isPathInItem(c, running, s, arg)
		if err != nil {
			return false, err
		}
		if isPath {
			paths++
		}
	}

	if paths > 0 && paths < len(args) {
		return false, pinset.Invalid("nothing was removed: some arguments are whole items, and others are files in an item").
			WithHint("remove them with separate commands")
	}
	return paths > 0, nil
}

func isPathInItem(c *cli.Context, running *restclient.Client, s selection, arg string) (bool, error) {
	name := strings.TrimLeft(strings.TrimPrefix(arg, "/ipfs/"), "/")
	if parseCID(arg).Defined() && !strings.HasSuffix(arg, "/") {
		return false, nil
	}
	if !strings.Contains(name, "/") {
		return false, nil
	}
	if strings.HasSuffix(arg, "//") { // a script has put an empty variable between the slashes
		return false, pinset.Invalid("nothing was removed: %s lacks a name between its last slashes", arg)
	}
	if pins, err := pinsAt(c, running, arg); err != nil || len(pins) > 0 {
		return false, err
	}

	path, _, err := findVersions(c, running, s.toRead(arg))
	if err != nil || strings.Contains(path, "/") {
		return true, err
	}
	if strings.HasSuffix(arg, "/") {
		return false, pinset.Invalid("nothing was removed: %s lacks a path after the slash", arg).
			WithHint("to remove the whole item, leave out the slash")
	}
	return false, checkIsNoFile(c, running, s, name, path)
}

// checkIsNoFile returns an error if the name of an item is also the path of a file in another item.
func checkIsNoFile(c *cli.Context, running *restclient.Client, s selection, name, id string) error {
	at := strings.LastIndexByte(name, '/')
	above, _, err := findVersions(c, running, s.toRead(name[:at]))
	if pinset.KindOf(err) == pinset.KindNotFound {
		return nil
	}
	if err != nil {
		return err
	}

	file := storedPath(c, running, above) + name[at:]
	if _, err := running.Stat(c.Context, file); errors.Is(err, pinset.ErrNoSuchPath) {
		return nil
	}

	return pinset.Errorf(pinset.KindConflict, "nothing was removed: %q is the name of an item, and can also be a path in another one", name).
		WithHint("for the item, use %s. For the path, use %s", id, file)
}

// removeFromFolders is `pinfold pin rm NAME/PATH`. It checks all paths before it removes the first.
func removeFromFolders(c *cli.Context, running *restclient.Client, o removeOptions, args []string) error {
	switch {
	case o.version != "":
		return pinset.Invalid("a file cannot be removed from a single older version").
			WithHint("leave out --version to make a new version without it, or use --all-versions")
	case o.allVersions && len(args) > 1:
		return pinset.Invalid("--all-versions takes one path at a time")
	case o.allVersions:
		return withdraw(c, running, withdrawOptions{selection: o.selection, yes: o.yes}, args[0])
	}

	var changes []folders.RemoveQuery
	answers := map[string]string{} // by the question, so that each link is asked about once
	for _, arg := range args {
		at, err := findInFolder(c, running, o.selection, arg)
		if err != nil {
			return err
		}
		if _, err := statInFolder(c, running, arg, at); err != nil {
			return err
		}

		q := folders.RemoveQuery{CID: at.CID, Path: at.Path, Owner: at.Owner, Links: o.links, DryRun: true}
		_, err = running.Call(c.Context, folders.RemoveFromFolder, q)
		if errors.Is(err, pinset.ErrStillShared) && asker(c) != nil {
			q.Links, err = askAboutLinks(c, answers, pinset.Message(err)), c.Err()
		}
		if err != nil {
			return err
		}
		q.DryRun = false
		changes = append(changes, q)
	}

	for i, at := range changes {
		made, err := running.Call(c.Context, folders.RemoveFromFolder, at)
		if err != nil {
			return err
		}
		text := fmt.Sprintf("removed %s; the version before still has it: %s", args[i], made.Before)
		if err := printVersion(c, made, text); err != nil {
			return err
		}
		warnOfShares(c, running, gateway.RemovedData{CID: at.CID, Path: at.Path})
	}
	return nil
}

// askAboutLinks returns the user's value for folders.RemoveQuery.Links.
func askAboutLinks(c *cli.Context, answers map[string]string, question string) string {
	if answers[question] == "" {
		answers[question] = folders.KeepLinks
		if agrees(c, "Mind that "+oneLine(question)+". End each such link? With no, it is removed anyway; Ctrl-C removes nothing.") {
			answers[question] = folders.EndLinks
		}
	}
	return answers[question]
}
