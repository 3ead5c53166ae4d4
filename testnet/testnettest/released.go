package testnettest

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// ReleasedCommit is the newest release. .ci/run reads this line.
const ReleasedCommit = "68efc3596524773be0f1df69977d7eabffe5a7d2"

// Released returns the path of the program of ReleasedCommit, which it builds once from the history of this clone.
// It puts the test into the second tier, and skips it if the clone lacks that commit.
func Released(t testing.TB) string {
	t.Helper()
	tiertest.Program(t, "git")
	if out, err := exec.Command("git", "cat-file", "-e", ReleasedCommit+"^{tree}").CombinedOutput(); err != nil {
		t.Skipf("needs the released commit: %s\nIn a shallow clone, type: git fetch --depth=1 origin %s\nThen test with -count=1, or Go repeats this result", out, ReleasedCommit)
	}

	exe, err := tiertest.BuildOnce("pinfold-"+ReleasedCommit[:9], "pinfold", func(exe string) error { return buildReleased(t.TempDir(), exe) })
	if err != nil {
		t.Fatalf("build the released program: %v", err)
	}
	return exe
}

func buildReleased(source, exe string) error {
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return fmt.Errorf("find the top of the clone: %w", err)
	}

	// In a subfolder, git would pack only that folder.
	packed, err := exec.Command("git", "-C", string(bytes.TrimSpace(top)), "archive", "--format=zip", "-0", ReleasedCommit).Output()
	if err != nil {
		return fmt.Errorf("git archive: %w", err)
	}
	files, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return err
	}
	if err := os.CopyFS(source, files); err != nil {
		return err
	}

	// A build in a clone would have this version, which the program tells other members.
	version := "-X github.com/pinfold/pinfold/internal/cli.Version=1.0.0-dev+" + ReleasedCommit[:8]
	return tiertest.GoBuild(source, "-ldflags=-s -w "+version, "-o", exe, ".")
}
