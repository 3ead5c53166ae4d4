package daemon

import (
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/guard/guarddb"
)

const (
	followsDir = "follows" // in the directory of a cluster; see follow.Config
)

// PrivatePaths returns what all clusters of a computer know of its private and its followed folders.
func PrivatePaths(dir datadir.Dir) privacy.Paths {
	return privacy.Paths{Known: guarddb.In(string(dir.Home())), Followed: func() (all []string, _ error) {
		for _, c := range dir.LocalClusters() {
			folders, err := follow.PlainFolders(c.Path(followsDir))
			if err != nil {
				return nil, err
			}
			all = append(all, folders...)
		}
		return all, nil
	}}
}

// ReadingKeys returns the keys for private items of all peers of a computer. It skips those that cannot be read.
func ReadingKeys(dir datadir.Dir) (all []private.Key) {
	for _, d := range dir.PeerDirs() {
		if s, err := d.Sheet(); err == nil {
			all = append(all, s.Keys()...)
		}
	}
	return all
}

func (b *base) openReadingKeys() (*privacy.Keys, error) {
	if err := b.opts.Dir.MigrateCopies(); err != nil {
		return nil, err
	}
	return privacy.OpenKeys(b.opts.Dir.FurtherKeysFile(), b.key, b.opts.Dir, func() bool {
		seeded, _ := b.settings.config().KeyFromSeed()
		return seeded.ID() == b.key.ID()
	})
}
