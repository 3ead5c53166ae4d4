package follow

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// adoptOmittedFile moves what version 1 has noted about an incomplete folder into its newest version.
// The next pass would do that too, but can be far off. After an error, the next call tries again.
func (s source) adoptOmittedFile(ctx context.Context) {
	path := filepath.Join(s.local.dir, shortHash(s.name, 16)+".omitted")
	raw, err := os.ReadFile(path)
	if err != nil {
		return
	}

	var omitted []folder.Omission
	_ = json.Unmarshal(raw, &omitted) // version 1 ignores a damaged file, too
	versions, err := s.pins(ctx)
	if n := countFaults(omitted); err == nil && n > 0 && len(versions) > 0 && s.observed().scanned.IsZero() {
		err = s.commit(ctx, versions, []pinset.Pin{versions[len(versions)-1].WithOmitted(n)})
	}
	if err == nil {
		_ = os.Remove(path)
	}
}
