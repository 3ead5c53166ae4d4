package cli

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// privateVersions returns the item of a version whose files a command has decrypted, and otherwise zero.
type privateVersions func(root string) guard.Item

// decryptedBy returns the privateVersions for what a peer sends.
func decryptedBy(c *cli.Context, running *restclient.Client) privateVersions {
	c = withoutCancel(c) // after Ctrl-C, the files are there all the same
	return func(root string) guard.Item {
		if !describeVersion(c, running, root, nil).CanRead {
			return guard.Item{}
		}
		s, _ := running.Status(c.Context, parseCID(root), true) // a removed version has no pin
		if len(s.Pins) == 0 {
			return guard.Item{ID: pinset.ItemIDFor(root), Name: root}
		}
		return guard.Item{ID: s.Pins[0].ID(), Name: s.Pins[0].Name}
	}
}

// rememberDecrypted tells the guard of the files and folders that a command has created from private items.
func rememberDecrypted(c *cli.Context, saved save.Result, itemOf privateVersions) error {
	known := knownHere(c)
	if len(saved.Created) == 0 || known.DB == nil {
		return nil
	}

	paths := map[string][]string{} // by the root
	for _, e := range saved.Created {
		root, _, _ := strings.Cut(strings.TrimPrefix(e.From, "/ipfs/"), "/")
		paths[root] = append(paths[root], e.Path)
	}

	var lessons []guard.Lesson
	for root := range paths {
		l := guard.Lesson{Item: itemOf(root)}
		if l.ID == 0 {
			continue
		}
		hasContent := false
		if err := known.Read(func(v guard.View) { hasContent = v.Item(l.ID).Version == root }); err != nil {
			return err
		}

		for _, path := range paths[root] {
			l.AddPlace(path)
			if !hasContent {
				addContent(&l, path)
			}
		}
		lessons = append(lessons, l)
	}
	if len(lessons) == 0 {
		return nil
	}
	return known.Learn(lessons...)
}

// addContent notes the files at or below a path. One that cannot be read is still known by its place.
func addContent(l *guard.Lesson, root string) {
	_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil //nolint:nilerr // see above
		}
		f, err := os.Open(path)
		if err != nil {
			return nil //nolint:nilerr // see above
		}

		hasher := guard.NewHasher()
		_, err = io.Copy(hasher, f)
		if cmp.Or(err, f.Close()) == nil {
			content := hasher.Content()
			l.AddFile(content.Size, content.Pieces)
		}
		return nil
	})
}

func withoutCancel(c *cli.Context) *cli.Context {
	detached := *c
	detached.Context = context.WithoutCancel(c.Context)
	return &detached
}
