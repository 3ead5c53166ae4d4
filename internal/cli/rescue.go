package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cli/rescue"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// saveFromDisks saves all files that the block folders of --disk contain. Its results are those
// of save.All.
func saveFromDisks(c *cli.Context, to string) (save.Result, error) {
	disks, err := rescue.Open(c.StringSlice("disk"))
	if err != nil {
		return save.Result{}, err
	}
	if disks.Contains(to) {
		return save.Result{}, pinset.Invalid("%s is inside a block folder, which must stay as it is", to).WithHint("choose a directory on another disk with -o")
	}

	bar := newProgressBar(c, "reading the disks", -1)
	err = disks.Scan(c.Context, func(bytes int) { bar.Add(0, int64(bytes)) })
	bar.Clear()
	if err != nil {
		return save.Result{}, err
	}

	items := append(disks.Items(), disks.SavedItems()...)
	if len(items) == 0 {
		return save.Result{}, pinset.NotFound("there are no files on these disks").WithHint("name the disks of other members too, each with --disk")
	}

	opened := map[string]guard.Item{}
	ctx, dag, err := openPrivateItems(c, disks, items, to, opened)
	if err != nil {
		return save.Result{}, err
	}
	items = slices.DeleteFunc(items, func(p pinset.Pin) bool { // a folder that stays encrypted is saved already
		_, isOpened := opened[p.CID.String()]
		return !isOpened && slices.ContainsFunc(disks.SavedItems(), func(saved pinset.Pin) bool { return saved.CID == p.CID })
	})
	if len(items) == 0 {
		return save.Result{}, pinset.NotFound("no key opens these encrypted folders").WithHint("give the sheet of a reader with --key FILE. Each cluster has its own")
	}

	result, err := save.All(ctx, save.FromDAG(dag), func(yield func(pinset.Pin, error) bool) {
		for _, p := range items {
			if !yield(p, nil) {
				return
			}
		}
	}, to, saveOptionsOf(c, nil))
	if c.IsSet("key") && len(opened) == 0 {
		err = cmp.Or[error](err, pinset.NotFound("the key opens nothing on these disks; all else is saved in %s", to).WithHint("each cluster has its own sheet, so look for another one"))
	}
	return result, cmp.Or(err, rememberDecrypted(c, result, func(root string) guard.Item { return opened[root] }))
}

// openPrivateItems returns what reads the disks, and shows the files of those private items for which there is a key.
// These get their signed names, and come newest first, because the first one keeps its name as it is. byRoot gets each of them.
func openPrivateItems(c *cli.Context, disks *rescue.Disks, items []pinset.Pin, to string, byRoot map[string]guard.Item) (context.Context, ipld.DAGService, error) {
	keys, err := keysForDisks(c)
	if err != nil {
		return nil, nil, err
	}
	ctx := c.Context
	if len(keys) > 0 {
		ctx = private.NewKeyring(keys...).Decrypting(ctx, nil)
	}

	var opened []cid.Cid
	signedAt := map[cid.Cid]time.Time{}
	for i, p := range items {
		if root, err := disks.DAG().Get(ctx, p.CID); err != nil || !private.IsFolder(root) {
			continue
		}
		signed, err := private.Open(ctx, disks.DAG(), p.CID)
		if errors.Is(err, pinset.ErrPrivate) {
			err = errors.New("it needs a further sheet, with --key FILE")
		}
		if err != nil {
			printProblem(c.App.ErrWriter, "note", oneLine(fmt.Sprintf("%q stays encrypted: %s", cmp.Or(p.Name, p.CID.String()), pinset.Message(err))))
			continue
		}
		items[i].Name = cmp.Or(nameToSave(signed.FileName()), signed.Name)
		signedAt[p.CID] = signed.Time
		opened = append(opened, p.CID)
		byRoot[p.CID.String()] = guard.Item{ID: pinset.ItemIDFor(signed.Name), Name: signed.Name}
		printProblem(c.App.ErrWriter, "note", oneLine(fmt.Sprintf("%q (%s) is private; %s has signed it on %s", signed.Name, p.CID, signed.Signer, listedDate(signed.Time))))
	}
	if len(opened) == 0 {
		return ctx, disks.DAG(), nil
	}

	slices.SortStableFunc(items, func(a, b pinset.Pin) int { return signedAt[b.CID].Compare(signedAt[a.CID]) })
	return ctx, private.Reader(ctx, disks.DAG(), opened...), checkTarget(c, to)
}

// keysForDisks returns the keys of --key, and those of this computer.
func keysForDisks(c *cli.Context) (all []private.Key, _ error) {
	for _, name := range c.StringSlice("key") {
		text, err := readKeyFile(c, name)
		if err != nil {
			return nil, err
		}
		typed, err := sheet.Read(text)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		printTypingErrors(c, len(typed.Mended), typed.Bad)
		all = append(all, typed.Keys()...)
	}
	if dir, err := givenDirectory(c); err == nil {
		all = append(all, daemon.ReadingKeys(dir)...)
	}
	return all, nil
}

// describeSaved says how many files a directory has, and their size. It returns "" after an error.
func describeSaved(dir string) string {
	var files int
	var bytes uint64
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() && info.Name() != save.RecordName {
			files++
			bytes += uint64(info.Size())
		}
		return err
	})
	if err != nil {
		return ""
	}
	return fmt.Sprintf(": %s, %s", count(files, "file"), pinset.FormatSize(bytes))
}
