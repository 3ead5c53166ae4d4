package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// formatFile contains the number of the data directory's format. The word unfinished follows
// the number while the directory is upgraded to that format.
const (
	formatFile = "format"
	unfinished = "unfinished"
)

// firstMark is the content of formatFile for format 1. That format has changed before the first
// release, and directories from before the last change have only the number, or another word.
const firstMark = "1 r6"

// upgrades contains the steps from each format to the next one, beginning with the step from 1
// to 2. A step runs while the directory is locked, and before anything in it is opened. It must
// sync what it writes, and must be able to run again after it was stopped at any point.
var upgrades = []func(Dir) error{addChoices, keepOlderOut, keepOlderOut, keepOlderOut, keepOlderOut}

// keepOlderOut is a step that has nothing to convert. Older versions would drop fields of the ledger that protect
// pins, miss the blocks in packs, or save a private folder in plain.
func keepOlderOut(Dir) error { return nil }

// LatestFormat is the format of the directories that this version writes.
func LatestFormat() int { return len(upgrades) + 1 }

// dirFormat is the content of formatFile.
type dirFormat struct {
	number     int
	unfinished bool
	marked     bool // false if the file does not exist
}

// readFormat returns the format of the directory. The oldest directories
// have no mark, and the layout of format 1. If the format is above latest, the error wraps
// identity.ErrNewer.
func (d Dir) readFormat(latest int) (dirFormat, error) {
	raw, err := os.ReadFile(d.Path(formatFile))
	if err != nil && (errors.Is(err, fs.ErrNotExist) || !d.Has(formatFile)) { // whoever uses a directory reports that it cannot be entered
		return dirFormat{number: 1}, nil
	}
	if err != nil {
		return dirFormat{}, d.WriteError("read the format of", err)
	}

	mark := strings.TrimSpace(string(raw))
	switch mark {
	case firstMark:
		return dirFormat{number: 1, marked: true}, nil
	case "1", "1 r2", "1 r3", "1 r4", "1 r5":
		return dirFormat{}, d.olderError(errBeforeRelease{})
	}

	first, rest, _ := strings.Cut(mark, " ")
	n, err := strconv.Atoi(first)
	switch {
	case err == nil && n > latest:
		return dirFormat{}, pinset.Errorf(pinset.KindConflict, "%s has format %d, but this program reads only up to format %d. The directory is %w", d, n, latest, identity.ErrNewer).
			WithHint("install the version of pinfold that has last used the directory, or a later one. Nothing in it was changed")
	case err != nil || n < 1 || rest != "" && (rest != unfinished || n == 1):
		return dirFormat{}, pinset.Invalid("%s is damaged: want the number of a format, not %.20q", d.Path(formatFile), raw).
			WithHint("restore the file from a backup. If this version of pinfold was the last to use the directory, write %q into the file", strconv.Itoa(latest))
	}
	return dirFormat{n, rest == unfinished, true}, nil
}

// checkFormat returns an error if this program cannot read the directory. It changes nothing.
func (d Dir) checkFormat() error {
	if _, err := d.readFormat(LatestFormat()); err != nil {
		return err
	}
	return d.refuseOlder()
}

// refuseOlder returns an error that wraps identity.ErrOlder if the directory has a cluster from
// before there were stewards. Its history cannot be checked by today's rules.
func (d Dir) refuseOlder() error {
	clusters, _, _ := d.ReadClusters() // whoever uses the clusters reports an error
	for _, c := range clusters {
		raw, _ := os.ReadFile(c.Path("founding"))
		if _, err := identity.ParseFounding(raw); errors.Is(err, identity.ErrOlder) {
			return d.olderError(err)
		}
	}
	return nil
}

// errBeforeRelease is an identity.ErrOlder with another reason.
type errBeforeRelease struct{}

func (errBeforeRelease) Error() string {
	return "it is from an early version of pinfold, whose formats have changed since"
}
func (errBeforeRelease) Unwrap() error { return identity.ErrOlder }

func (d Dir) olderError(why error) error {
	return pinset.Errorf(pinset.KindConflict, "cannot use %s: %w", d, why).
		WithHint("nothing in it was changed. Use another directory")
}

// RefuseNewer returns an error if a newer version has upgraded the directory of any peer of this
// computer. The peers share disk space and ports, so each one must understand the others. It also
// refuses a directory that is too old.
func (d Dir) RefuseNewer() error {
	for _, dir := range d.PeerDirs() {
		if err := dir.checkFormat(); errors.Is(err, identity.ErrNewer) || errors.Is(err, identity.ErrOlder) {
			return err
		}
	}
	return nil
}

// upgrade runs the steps that the directory has not finished yet. The directory must be locked.
// Each step begins by raising the mark, so an older program never sees half of a step.
func (d Dir) upgrade(steps []func(Dir) error) error {
	latest := len(steps) + 1
	have, err := d.readFormat(latest)
	if err != nil {
		return err
	}
	if !have.marked && !disk.Exists(d.KeyFile()) && !d.Has("clusters") { // the directory is new
		return d.markFormat(strconv.Itoa(latest))
	}
	if have.unfinished {
		have.number--
	}

	for to := have.number + 1; to <= latest; to++ {
		if err := d.markFormat(fmt.Sprint(to, " ", unfinished)); err != nil {
			return err
		}
		if err := steps[to-2](d); err != nil {
			return pinset.Errorf(pinset.KindUnavailable, "upgrade %s to format %d: %w", d, to, err).
				WithHint("check the disk and its free space, and start pinfold again. It then continues the upgrade")
		}
		if err := d.markFormat(strconv.Itoa(to)); err != nil {
			return err
		}
	}
	return nil
}

func (d Dir) markFormat(text string) error {
	if err := disk.WriteFile(d.Path(formatFile), []byte(text+"\n")); err != nil {
		return d.WriteError("save the format of", err)
	}
	return nil
}
