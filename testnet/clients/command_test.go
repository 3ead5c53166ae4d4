//go:build secondtier

package clients

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// The ipfs command gives the same results with the proxy as with a plain Kubo.
func TestIPFSCommandScript(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile("testdata/commands.txt")
	check(t, err)
	lines := slices.DeleteFunc(strings.Split(string(raw), "\n"), func(l string) bool { return strings.TrimSpace(l) == "" || l[0] == '#' })
	runOn := func(kubo *kubotest.Daemon) (reference *shell, want []string) {
		kubo.Run("pin", "rm", "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn") // a new repository pins the empty directory
		reference = newShell(t, kubo.API)
		for _, line := range lines {
			want = append(want, reference.run(t, line))
		}
		return reference, want
	}

	model, modelWant := runOn(kubotest.StartModel(t))
	onBothNodes(t, func(t *testing.T, p *restPeer, embedded bool) {
		reference := model
		want := modelWant
		if !embedded && os.Getenv(kubotest.BinaryVariable) != "" {
			reference, want = runOn(kubotest.Start(t))
		}

		sh := newShell(t, p.proxy)
		for i, line := range lines {
			if embedded && strings.HasPrefix(line, "kubo:") {
				continue
			}
			if got := sh.run(t, line); got != want[i] {
				t.Errorf("%s\nKubo:  %.1000s\nproxy: %.1000s", line, want[i], got)
			}
		}

		if got, want := sh.files(t), reference.files(t); got != want {
			t.Errorf("files after ipfs get\nKubo:\n%sproxy:\n%s", want, got)
		}
	})
}

// shell runs the ipfs command in a directory with sample files.
type shell struct {
	program, api, dir string
	variables         map[string]string
}

func newShell(t *testing.T, api string) *shell {
	sh := &shell{kubotest.Binary(t), api, t.TempDir(), map[string]string{
		"missing": "bafkreibm6jg3ux5qumhcn2b3flc3tyu6dmlb4xa7u5bf44yegnrjhc4yeq", "nobody": "12D3KooWHBH8mwNhaWc96trbsFKpBHgQgLHxLtEr5buiojkCqLu5",
	}}
	car, err := hex.DecodeString("3aa265726f6f747381d82a58250001551220dd01c8ec2025a1eb3d4e930611a22be92c254ee0136591904c16fc1a5e6671546776657273696f6e012c01551220dd01c8ec2025a1eb3d4e930611a22be92c254ee0136591904c16fc1a5e6671546361722066696c65")
	check(t, err)
	check(t, os.MkdirAll(filepath.Join(sh.dir, "d", "b"), 0o700))
	for name, content := range map[string]string{
		"a.txt": "hello\n", "d/a.txt": "in d\n", "d/b/c.txt": "deep\n", "d/.hidden": "hidden\n", "d/empty": "", "c.car": string(car),
		"big":    strings.Repeat("0123456789abcdef", 40_000), // two of its three blocks are equal
		"huge":   strings.Repeat("x", 2<<20+1),
		"o.json": `{"list":[1,{"a":2}],"link":{"/":"QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN"}}`, // links to a.txt
	} {
		check(t, os.WriteFile(filepath.Join(sh.dir, name), []byte(content), 0o600))
	}

	check(t, os.Symlink("a.txt", filepath.Join(sh.dir, "d", "link")))
	return sh
}

// nodeSpecific matches the IDs, addresses and numbers in which two nodes differ.
var nodeSpecific = regexp.MustCompile(`\b(12D3|baf|Qm)\w{40,}|/\S+|[0-9.]+( ?[kMGT]?B)?`)

// run runs a line of commands.txt, and returns those results that must not differ.
func (sh *shell) run(t *testing.T, line string) string {
	args := strings.Fields(os.Expand(line, func(name string) string { return sh.variables[name] }))
	prefix := ""
	if strings.HasSuffix(args[0], ":") || strings.HasSuffix(args[0], "=") {
		prefix, args = args[0], args[1:]
	}

	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, sh.program, append([]string{"--api", sh.api}, args...)...)
	cmd.Dir = sh.dir
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.Env = append(os.Environ(), "IPFS_PATH="+filepath.Join(sh.dir, "none"), "IPFS_TELEMETRY=off")
	err := cmd.Run()
	if cmd.ProcessState == nil || ctx.Err() != nil {
		t.Fatalf("%s did not run to its end: %v", line, err)
	}

	out, message := stdout.String(), stderr.String()
	switch prefix {
	case "sorted:":
		out = strings.Join(slices.Sorted(strings.Lines(out)), "")
	case "shape:":
		out = strings.Join(slices.Compact(slices.Sorted(strings.Lines(nodeSpecific.ReplaceAllString(out, "_")))), "")
	case "fails:":
		out = ""
		message = ""
	}

	if name, ok := strings.CutSuffix(prefix, "="); ok {
		sh.variables[name] = strings.TrimSpace(out)
	}
	return fmt.Sprintf("exit code %d, error %q, output %q", cmd.ProcessState.ExitCode(), message, out)
}

// files lists the files in the shell's directory with their checksums. It leaves out the
// checksums of archives, which contain the current time.
func (sh *shell) files(t *testing.T) (list string) {
	check(t, fs.WalkDir(os.DirFS(sh.dir), ".", func(name string, e fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !e.IsDir() && !strings.Contains(name, ".tar") {
			content, err = os.ReadFile(filepath.Join(sh.dir, name))
		}
		list += fmt.Sprintf("%s %08x\n", name, crc32.ChecksumIEEE(content))
		return err
	}))
	return list
}
