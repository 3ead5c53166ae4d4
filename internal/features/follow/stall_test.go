package follow

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/ipfsclient"
)

// hangingImports is an IPFS node that takes no data until resume is closed.
type hangingImports struct {
	ipfsclient.Node
	resume chan struct{}
}

func (n hangingImports) ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error {
	<-n.resume
	return n.Node.ImportBlocks(ctx, source, opts)
}

func TestSourceWhosePassHangsIsNotSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newFolder(t, "photo")
		m.add(dir)
		memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, "new"), []byte("new"), 0o600))
		resume := make(chan struct{})
		m.cfg.Node = hangingImports{m.cfg.Node, resume}
		ended := make(chan error)
		go func() {
			_, err := m.SyncSource(m.ctx, SyncQuery{Name: "Photos"})
			ended <- err
		}()

		time.Sleep(stallTime + time.Minute)
		if got := m.warnings(); got != "source-overdue" {
			t.Errorf("while it hangs: %q", got)
		}

		alarm := healthtest.Raised(t, "source-overdue", m.Health())
		close(resume)
		err := <-ended
		alarm.Ended(m.Health())
		if got := m.warnings(); got != "" || err != nil {
			t.Errorf("after it has ended: %q, %v", got, err)
		}
	})
}
