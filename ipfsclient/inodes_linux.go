package ipfsclient

import (
	"path/filepath"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/inode"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

// inodeCounter counts the inodes of Kubo's disk, which Kubo does not report. The zero value is ready
// to use, and safe for concurrent use.
type inodeCounter struct {
	mu         sync.Mutex
	kubo       *localKubo // nil if none was found
	nextSearch time.Time
}

// count returns zero unless the Kubo at a URL is a process on this computer; see findLocalKubo.
func (c *inodeCounter) count(baseURL string) (n inode.Inodes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kubo != nil && !c.kubo.isUnchanged() {
		c.kubo = nil
		c.nextSearch = time.Time{}
	}
	if c.kubo == nil && !time.Now().Before(c.nextSearch) {
		c.kubo = findLocalKubo(baseURL)
		c.nextSearch = time.Now().Add(searchPause)
	}

	if c.kubo != nil {
		n.Free, n.Total = disk.Inodes(filepath.Join(c.kubo.repo, "blocks"))
	}
	return n
}
