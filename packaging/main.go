// Command packaging writes the generated files of a release into the folder build: man pages,
// completion scripts and the licenses of all dependencies. GoReleaser and the Dockerfile run it
// in the root of the repository. The same commit and version of Go always give the same files.
//
// The other files in this folder go into the .deb and .rpm packages, or belong to compose.yaml.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pinfold/pinfold/internal/cli"
)

func main() {
	if err := write("build"); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

func write(dir string) error {
	text, err := licenses()
	if err != nil {
		return err
	}

	files := map[string][]byte{"LICENSES-OF-DEPENDENCIES.txt": text}
	for shell, name := range map[string]string{"bash": "pinfold.bash", "zsh": "_pinfold", "fish": "pinfold.fish"} {
		var script bytes.Buffer
		if cli.Run(context.Background(), []string{"pinfold", "completion", shell}, cli.Streams{Out: &script, Err: os.Stderr}) != 0 {
			return fmt.Errorf("print the completion script for %s", shell)
		}
		files["completion/"+name] = script.Bytes()
	}

	for name, page := range cli.ManPages() {
		if files["man1/"+name+".gz"], err = compress(page); err != nil {
			return err
		}
	}

	if err := os.RemoveAll(dir); err != nil { // it may contain the page of a command that no longer exists
		return err
	}
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
			return err
		}
	}
	return nil
}

func compress(text string) ([]byte, error) {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = w.Write([]byte(text))
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}
