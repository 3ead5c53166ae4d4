package cli

import (
	"encoding/json"
	"errors"
	"io"
	"iter"
	"os"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// exportLines returns the lines of an export, and the client of the peer, which is nil if the
// peer is stopped.
func exportLines(c *cli.Context) (iter.Seq2[[]byte, error], *restclient.Client, error) {
	running, err := connect(c)
	if err == nil {
		return running.Export(c.Context), running, nil
	}
	if pinset.KindOf(err) != pinset.KindUnavailable || c.Bool("car") { // a CAR file also describes the members, as a running peer sees them
		return nil, nil, err
	}
	dir, err := directory(c)
	return daemon.Export(c.Context, dir), nil, err
}

func stateExport(c *cli.Context) error {
	lines, running, err := exportLines(c)
	if err != nil {
		return err
	}

	lines = withExportWarning(c, lines)
	file := c.Args().First()
	if file == "" || file == "-" {
		if c.Bool("car") {
			return pinset.Invalid("state export --car cannot write to standard output").WithHint("pinfold state export --car pins.car")
		}
		return writeLines(lines, exactOutput(c))
	}

	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return exportError(file, err)
	}

	done := "saved the list of items in " + file
	if c.Bool("car") {
		var root cid.Cid
		var about exportdag.About
		if about, err = running.Get(c.Context, publish.GetAbout); err == nil {
			root, err = writeCAR(c.Context, f, lines, about)
		}
		done = root.String()
	} else {
		err = writeLines(lines, f)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(exportError(file, err), os.Remove(file))
	}
	return printResult(c, map[string]any{"file": file}, done)
}

// withExportWarning prints the warning in the first line of an export, if there is one.
func withExportWarning(c *cli.Context, lines iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	isFirst := true
	return api.Filter(lines, func(line *[]byte) bool {
		var head api.ExportHead
		if isFirst && json.Unmarshal(*line, &head) == nil && head.Warning != "" {
			printProblem(c.App.ErrWriter, "warning", head.Warning)
		}
		isFirst = false
		return true
	})
}

func exportError(path string, err error) error {
	if errors.Is(err, os.ErrExist) {
		return pinset.Errorf(pinset.KindConflict, "%s already exists", path).WithHint("choose another name")
	}
	kind := pinset.KindOf(err)
	if errors.Is(err, os.ErrNotExist) {
		kind = pinset.KindNotFound // the command creates the file itself, so only its directory can be missing
	}
	return pinset.Wrap(kind, err, "write %s", path)
}

func writeLines(lines iter.Seq2[[]byte, error], out io.Writer) error {
	_, err := forEach(lines, func(line []byte) error {
		_, err := out.Write(append(line, '\n'))
		return err
	})
	return err
}
