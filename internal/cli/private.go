package cli

import (
	"cmp"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// privateFlags are for `add` and `follow add`.
func privateFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "private", Usage: "encrypt the files and their names, so that the members keep them but cannot read them"},
		&cli.StringFlag{Name: "readers", Usage: "like --private, but the members `NAME,…` can read them too; your own name alone removes the others", DefaultText: "as before"},
	}
}

// privateChoice returns nil for what the user has not said.
func privateChoice(c *cli.Context) (isPrivate *bool, readers *[]string) {
	if c.IsSet("readers") {
		isPrivate, readers = new(true), new([]string{})
		for name := range strings.FieldsFuncSeq(c.String("readers"), func(r rune) bool { return r == ',' }) {
			*readers = append(*readers, strings.TrimSpace(name))
		}
	}
	if c.IsSet("private") {
		isPrivate = new(c.Bool("private"))
	}
	return isPrivate, readers
}

func addsPrivate(c *cli.Context) bool { return c.Bool("private") || c.IsSet("readers") }

// prepareAdd returns the arguments of `add` before their scan. It asks the peer whether they may be private.
func prepareAdd(c *cli.Context, args []string) (ins inputs, err error) {
	for _, arg := range args {
		in := input{path: arg, settled: &settled{rules: new(guard.Rules)}}
		if arg != "-" {
			if in.path, err = filepath.Abs(arg); err != nil {
				return nil, err
			}
			in.name = folder.Name(in.path)
			if err := in.recall(c); err != nil {
				return nil, err
			}
		}
		ins = append(ins, in)
	}

	if !addsPrivate(c) {
		return ins, nil
	}
	return ins, preparePrivate(c, ins)
}

func (ins inputs) paths() (paths []string) {
	for _, in := range ins {
		if in.path != "-" {
			paths = append(paths, in.path)
		}
	}
	return paths
}

func preparePrivate(c *cli.Context, ins inputs) error {
	if err := checkPrivateFlags(c, ins); err != nil {
		return err
	}
	running, err := connect(c)
	if err != nil {
		return err
	}

	for _, item := range newItems(c, ins) {
		use := privacy.Use{Item: item.NewName, Readers: item.inputs[0].readers(c)}
		if hasPeerHere(c) { // a peer elsewhere must not learn the paths
			use.Paths = asBytes(item.inputs.paths())
		}
		prepared, err := running.Call(c.Context, privacy.Prepare, api.BodyOf(use))
		if err != nil {
			return err
		}

		if prepared.Text != "" && explainsAdd(c) {
			fmt.Fprintln(c.App.ErrWriter, wrap(oneLine(prepared.Text)+".", 2))
		}
		for _, in := range item.inputs {
			in.private = &prepared
		}
	}
	return nil
}

func checkPrivateFlags(c *cli.Context, ins inputs) error {
	if c.IsSet("private") && !c.Bool("private") {
		return pinset.Invalid("give either --readers or --private=false")
	}
	for _, name := range []string{"to", "owner", "only-hash", "like-ipfs", "cid-version", "raw-leaves", "chunker"} {
		if c.IsSet(name) {
			return pinset.Invalid("--%s does not work with a private item", name).WithHint("leave it out")
		}
	}

	for _, in := range ins {
		info, err := os.Stat(in.path)
		isFolder := in.path != "-" && err == nil && info.IsDir()
		switch {
		case err != nil && in.path != "-":
			return pinset.Wrap(pinset.KindNotFound, err, "add %s", in.path)
		case c.String("name") == "" && (!isFolder || c.Bool("wrap-with-directory")):
			return pinset.Invalid("all members see the name of a private item, and a file's own name can be the secret").WithHint("choose one with --name")
		}
	}
	return nil
}

func asBytes(paths []string) (all [][]byte) {
	for _, path := range paths {
		all = append(all, []byte(path))
	}
	return all
}

// describeVersion returns zero unless a path is in a private item. The read that follows reports any error.
func describeVersion(c *cli.Context, running *restclient.Client, path string, owner *string) privacy.Version {
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/ipfs/"), "/")
	root := parseCID(first)
	if !root.Defined() {
		return privacy.Version{}
	}
	v, _ := running.Call(c.Context, privacy.Describe, privacy.VersionQuery{CID: root, Owner: owner})
	return v
}

// fileNameAt returns the true name of a private item that is a single file, and otherwise "".
func fileNameAt(c *cli.Context, running *restclient.Client, path string) string {
	if strings.Contains(strings.Trim(strings.TrimPrefix(path, "/ipfs/"), "/"), "/") {
		return ""
	}
	return describeVersion(c, running, path, nil).File
}

// nameToSave returns "" for a true name under which nothing may be saved unasked. Any writer can have chosen it, and a
// hidden file can be one that a shell runs.
func nameToSave(name string) string {
	isHidden := strings.HasPrefix(name, ".")
	if isHidden || name != filepath.Base(name) {
		return ""
	}
	return name
}

// checkVersion says what a read of a private item gives. It returns an error if the user has named only the item,
// and would not get its files. item is zero for a CID.
func checkVersion(c *cli.Context, running *restclient.Client, path string, item pinset.Item) error {
	var owner *string
	if len(item.Versions) > 0 {
		owner = new(item.Newest().Owner)
	}
	v := describeVersion(c, running, path, owner)
	isNewest := owner != nil && !c.IsSet("version")

	switch {
	case !v.IsPrivate || c.Bool("car"):
	case v.Doubt != "" && isNewest:
		return pinset.Errorf(pinset.KindConflict, "the newest version of %q may not be its owner's: %s", item.Name, v.Doubt).
			WithHint("list its versions: %s\nThen choose one with --version", pinset.DoPinVersions.With(shell.Quote(item.Name)))
	case v.Doubt != "":
		printProblem(c.App.ErrWriter, "warning", v.Doubt)
	case v.Advice != "" && owner != nil:
		return pinset.Forbidden("%q is private, and this computer has no key for it", item.Name).WithHint("%s", v.Todo)
	case v.IsClosed:
		printProblem(c.App.ErrWriter, "note", fmt.Sprintf("%q is %s. You get its encrypted folder", cmp.Or(item.Name, path), v.Text))
	case c.Command.Name == "get" && !c.Bool("json") && v.CanRead:
		printProblem(c.App.ErrWriter, "note", fmt.Sprintf("%q is %s", cmp.Or(item.Name, path), v.Text))
		printUnreadable(c, v)
	}
	return nil
}

func printUnreadable(c *cli.Context, v privacy.Version) {
	if len(v.Unreadable) > 0 {
		printProblem(c.App.ErrWriter, "warning", oneLine("this version lacks these files, or has them as they were before, because they could not be read: "+pinset.NamePaths(v.Unreadable, len(v.Unreadable))))
	}
}

// clientToSave returns the client that saves some versions at a path. It never decrypts into a folder that is followed in plain.
func clientToSave(c *cli.Context, running *restclient.Client, to string, paths iter.Seq[string]) (*restclient.Client, error) {
	if c.Bool("car") {
		return running.WithDecryption(false), nil
	}
	refusal := checkTarget(c, to)
	if refusal == nil {
		return running, nil
	}
	for path := range paths {
		if describeVersion(c, running, path, nil).CanRead {
			return nil, refusal
		}
	}
	return running.WithDecryption(false), nil
}

// checkTarget returns an error if decrypted files may not be saved at a path.
func checkTarget(c *cli.Context, to string) error {
	full, err := filepath.Abs(to)
	if err != nil {
		return err
	}
	dir, err := givenDirectory(c)
	if err != nil {
		return nil //nolint:nilerr // a computer without a data directory follows nothing
	}
	return daemon.PrivatePaths(dir).CheckTarget(full)
}

// privateRoots yields the versions of all private items.
func privateRoots(c *cli.Context, running *restclient.Client) iter.Seq[string] {
	return func(yield func(string) bool) {
		for p, err := range running.Pins(c.Context) {
			if err != nil || p.IsPrivate() && !yield(p.CID.String()) { // the download reports the error
				return
			}
		}
	}
}

// printPrivacy says who can open a version, if it is private.
func printPrivacy(c *cli.Context, running *restclient.Client, id cid.Cid, pins []pinset.Pin) {
	if !slices.ContainsFunc(pins, pinset.Pin.IsFromFiles) && !slices.ContainsFunc(pins, pinset.Pin.IsPrivate) {
		return
	}
	v := describeVersion(c, running, id.String(), nil)
	if v.IsPrivate {
		fmt.Fprintln(c.App.Writer, wrap(oneLine(v.Text), 2))
		printUnreadable(c, v)
	}
	if v.Doubt != "" {
		printProblem(c.App.ErrWriter, "warning", v.Doubt)
	}
	if v.Advice != "" {
		printProblem(c.App.ErrWriter, "hint", layOut(c.App, v.Todo))
	}
}
