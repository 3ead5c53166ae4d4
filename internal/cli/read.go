package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

func catCommand() *cli.Command {
	return &cli.Command{
		Name: "cat", Usage: "print the content of a file", ArgsUsage: "CID[/PATH]",
		Description: "Example: pinfold cat CID/notes.txt",
		Flags:       []cli.Flag{timeoutFlag(), versionFlag()},
		Action: func(c *cli.Context) error {
			return download(c, func(running *restclient.Client, path string) (err error) {
				defer awaitHolders(c, running)(&err)
				body, err := listfolder.NewReader(running).ReadFrom(c.Context, path, 0)
				if err != nil && pinset.KindOf(err) == pinset.KindInvalid {
					return (&pinset.Error{Kind: pinset.KindInvalid, Msg: "cat", Err: err}).WithHint("list a directory with: %s", pinset.DoLs.With(pinset.Name(c.Args().First())))
				}
				if err != nil {
					return err
				}
				defer body.Close()
				_, err = io.Copy(raw(c.App.Writer), body)
				return err
			})
		},
	}
}

func lsCommand() *cli.Command {
	return &cli.Command{
		Name: "ls", Usage: "list the items, or the files in one", ArgsUsage: "[CID[/PATH]]",
		Description: "Alone, ls lists the items. `pinfold pin ls` can also filter and sort them.\n" +
			"With -l, it shows kinds, permissions, dates and the sizes of folders.\n" +
			"With --wide, it shows the CID of each file.\n" +
			"With --sha256, ls reads the files, and prints their checksums as sha256sum does.\n\n" +
			"Example: pinfold ls -r --sha256 holiday > SHA256SUMS\n" +
			"         cd holiday && sha256sum -c ../SHA256SUMS",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "recursive", Aliases: []string{"r"}, Usage: "also list the directories below it"},
			&cli.BoolFlag{Name: "long", Aliases: []string{"l"}, Usage: "also show kind, permissions, date and link target"},
			&cli.StringFlag{Name: "sort", Usage: "`ORDER`: name, or size (largest first)", DefaultText: "name"},
			&cli.BoolFlag{Name: "sha256", Usage: "print the SHA-256 checksum of each file"},
			versionFlag(),
		},
		Action: func(c *cli.Context) error {
			if c.IsSet("sort") && c.String("sort") != "name" && !sortsBySize(c) {
				return pinset.Invalid("--sort %q: want name or size", c.String("sort"))
			}
			if !c.Args().Present() {
				return withPeer(listAllItems)(c)
			}
			return download(c, func(running *restclient.Client, path string) error {
				source := listfolder.NewReader(running)
				if c.Bool("recursive") || c.Bool("sha256") {
					err := listTree(c, source, path)
					if restclient.IsOtherData(err) && !c.Bool("sha256") {
						return listLinks(c, source, path)
					}
					return err
				}
				if entries, err := listFolder(c, source, path); err != nil || entries > 0 {
					return err
				}
				top, err := source.Stat(c.Context, path)
				if restclient.IsOtherData(err) {
					return listLinks(c, source, path)
				}
				if c.Bool("json") {
					return nil
				}
				if err != nil || top.Dir {
					return err
				}
				top.Name = cmp.Or(fileNameAt(c, running, path), c.Args().First())
				if c.Bool("long") {
					return printLink(c, top)
				}
				_, err = fmt.Fprintf(c.App.Writer, "%9s  %s\n", pinset.FormatSize(top.Size), oneLine(top.Name))
				return err
			})
		},
	}
}

// listFolder prints the entries of one folder, and returns their number. A large folder stores its
// names in the order of their hashes, so listFolder reads all before it prints the first.
func listFolder(c *cli.Context, source *listfolder.Reader, path string) (int, error) {
	var links []api.Link
	n, listErr := forEach(source.List(c.Context, path), func(link api.Link) error {
		links = append(links, link)
		return nil
	})
	slices.SortFunc(links, listingOrder(c))

	hasOtherColumns := c.Bool("json") || c.Bool("wide") || c.Bool("long")
	if n > 0 && onTerminal(c.App.Writer) && !hasOtherColumns {
		fmt.Fprintf(c.App.Writer, "%9s  NAME\n", "SIZE")
	}
	for _, link := range links {
		if err := printLink(c, link); err != nil {
			return n, err
		}
	}
	return n, listErr
}

// listAllItems is ls without an argument.
func listAllItems(c *cli.Context, running *restclient.Client) error {
	for _, name := range []string{"recursive", "sha256", "version"} {
		if c.IsSet(name) {
			return pinset.Invalid("--%s needs the name of an item", name).WithHint("list the items with: pinfold ls")
		}
	}
	return pinList(c, running, (*pinTable).addItem)
}

func printLink(c *cli.Context, link api.Link) error {
	if c.Bool("json") {
		link.Content = nil
		return printJSON(c, link)
	}
	id := ""
	if c.Bool("wide") {
		id = cmp.Or(link.CID, "-") + "  "
	}
	if c.Bool("long") {
		_, err := fmt.Fprintln(c.App.Writer, id+longColumns(link))
		return err
	}

	name := oneLine(link.Name)
	size := listedSize(link)
	if link.Dir {
		name += "/"
	}
	if link.Dir && !link.Missing && !sortsBySize(c) {
		size = "-"
	}
	_, err := fmt.Fprintf(c.App.Writer, "%s%9s  %s\n", id, size, name)
	return err
}

// listLinks is ls for a block that is neither a file nor a directory.
func listLinks(c *cli.Context, source *listfolder.Reader, path string) error {
	links, err := forEach(source.BlockLinks(c.Context, path), func(link api.Link) error {
		if c.Bool("json") {
			return printJSON(c, link)
		}
		_, err := fmt.Fprintf(c.App.Writer, "%s  %s\n", link.CID, oneLine(link.Name))
		return err
	})
	if err == nil && links == 0 {
		printProblem(c.App.ErrWriter, "warning", "this is neither a file nor a directory, and it has no links")
	}
	return err
}

func download(c *cli.Context, action func(running *restclient.Client, path string) error) error {
	running, err := connect(c)
	if err != nil {
		return err
	}
	var item pinset.Item
	path, err := findInList(c, running, c.Args().First())
	if err == nil && path == "" {
		path, item, err = findPathAndItem(c, running, c.Args().First())
	}
	if err == nil {
		err = checkVersion(c, running, path, item)
	}
	if err != nil {
		return err
	}

	err = cmp.Or(action(running, path), conflictError(c, item))
	if pinset.KindOf(err) == pinset.KindNotFound {
		err = cmp.Or(checkResolved(c, running, path), err)
	}
	return withVersionsHint(err, c.Args().First(), path)
}

// checkResolved returns an error if a path begins with the CID of an alias that leads to no data.
func checkResolved(c *cli.Context, running *restclient.Client, path string) error {
	at, err := pinset.ParseExactAddress(path)
	if err != nil || !pinset.IsAliasCID(at.Root) {
		return nil
	}

	s, err := running.Status(c.Context, at.Root, false)
	switch {
	case err != nil || s.Path == nil || s.Path.Target != "":
		return nil
	case s.Path.Wrong != "":
		return pinset.NotFound("the address of %q is wrong: %s", c.Args().First(), s.Path.Wrong).WithHint("remove it, and add the correct address")
	}
	return pinset.NotFound("the members have not found this address yet").WithHint("%s", pinset.DoStatus.With(pinset.Name(c.Args().First())))
}

// withVersionsHint replaces the error about a path that an item does not have. asked is what the
// user has typed, and path is the same with a CID in place of the item's name.
func withVersionsHint(err error, asked, path string) error {
	root, _, _ := strings.Cut(path, "/")
	if !errors.Is(err, pinset.ErrNoSuchPath) || strings.Contains(asked, root) {
		return err
	}
	return pinset.NotFound("%s does not exist in this version", asked).WithHint("look for it in the other versions: %s", pinset.DoPinVersions.With(shell.Quote(asked)))
}
