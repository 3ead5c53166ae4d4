package save

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/spelling"
)

// carSource is a Source that can also read what is neither a file nor a directory.
type carSource interface {
	CAR(ctx context.Context, path string) (io.ReadCloser, error)
}

// statOrCAR describes the data at a path, or reports that it is to be saved as a CAR file.
func statOrCAR(ctx context.Context, source Source, path string, o Options) (l api.Link, isCAR bool, err error) {
	_, hasCARs := source.(carSource)
	if hasCARs && o.AsCAR && !isGroup(source, path) {
		return api.Link{}, true, nil
	}

	l, err = source.Stat(ctx, path)
	if hasCARs && restclient.IsOtherData(err) {
		return api.Link{}, true, nil
	}
	return l, false, err
}

// needsCAR reports whether an entry of a directory is saved as a CAR file.
func needsCAR(l api.Link) bool { return l.AsCAR || l.HasOtherCodec() && l.Reason == "" }

func carName(name string) string { return strings.TrimSuffix(name, ".car") + ".car" }

// nameCARs gives the CAR files among the entries of one directory names that end in .car.
func nameCARs(entries []entry) {
	taken := map[string]bool{}
	for _, e := range entries {
		taken[strings.ToLower(e.name)] = true
	}

	for i, e := range entries {
		if !e.isCAR || e.name == carName(e.name) {
			continue
		}
		name := carName(e.name)
		for attempt := 1; taken[strings.ToLower(name)]; attempt++ {
			name = itemName(carName(e.name), e.from, attempt)
		}
		taken[strings.ToLower(name)] = true
		entries[i].name = name
	}
}

// copyCAR is copyContent for a CAR file. It always starts at the beginning, because the offset of a
// block depends on which others are missing.
func (s *saver) copyCAR(to io.Writer, e entry) (int64, error) {
	body, err := s.source.(carSource).CAR(s.ctx, e.from)
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.Copy(to, body)
}

// incompleteCAR returns the name of an entry's CAR file that lacks blocks. No run takes it for the whole file.
func (e entry) incompleteCAR() string {
	return spelling.NoDevice(Shorten(portable(strings.TrimSuffix(e.name, ".car")), 150) + ".incomplete-" + pathTag(e.from) + ".car")
}

// keepIncompleteCAR gives that name to the part file, unless an earlier run has saved more. It returns
// the error missing, with the name added.
func (e entry) keepIncompleteCAR(size int64, missing error) (err error) {
	name := e.incompleteCAR()
	if old, statErr := e.dir.Lstat(name); statErr == nil && old.Mode().IsRegular() && old.Size() > size {
		err = e.dir.Remove(e.partName())
	} else {
		err = e.dir.Rename(e.partName(), name)
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%w; the other blocks are in %s", missing, name)
}
