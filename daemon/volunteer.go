package daemon

import (
	"context"
	"errors"
	"io/fs"
	"os"
)

// volunteerFile contains Options.Volunteer, from the creation of a cluster until its first start.
const volunteerFile = "volunteer"

// startVolunteering defines the source of a volunteer's new cluster. It does not read the archive,
// because the IPFS node has not found the public network yet.
func (d *Daemon) startVolunteering(ctx context.Context) error {
	name, err := os.ReadFile(d.dir.Path(volunteerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = d.sources.Volunteer(ctx, string(name))
	}
	if err != nil {
		return err
	}
	return os.Remove(d.dir.Path(volunteerFile))
}
