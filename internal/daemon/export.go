package daemon

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Export yields the lines of an export of a peer that is not running. It needs neither the
// network nor the IPFS node.
func Export(ctx context.Context, d datadir.Dir) iter.Seq2[[]byte, error] {
	return api.ExportLines(func(writeHeader func(pinset.Export, []byte) error, writePin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error) {
		clusters, _, err := d.ReadClusters()
		if err != nil {
			return e, nil, d.WriteError("read", err)
		}
		if len(clusters) != 1 || !clusters[0].Has("state") || !disk.Exists(d.KeyFile()) {
			return e, nil, pinset.NotFound("there is no list of items in %s", d).
				WithHint("name its data directory with --dir. To save the files from its disk: %s", pinset.DoGet.With("--all", "--disk", "DIR", "-o", "OUT"))
		}

		lock, err := d.Lock()
		if err != nil {
			return e, nil, err
		}
		defer lock.Unlock()

		key, err := d.LoadKey()
		if err != nil {
			return e, nil, err
		}

		state, err := clusters[0].OpenState(ctx, slog.New(slog.DiscardHandler))
		if err != nil {
			return e, nil, err
		}

		e, signature, err = cluster.ExportState(ctx, state, key, time.Now(), writeHeader, writePin)
		return e, signature, errors.Join(err, state.Close())
	})
}

// VerifyReceipt checks a receipt without a daemon. If a stopped peer of the receipt's cluster
// is in the directory, its state shows who the steward and the members are. See audit.Verify.
func VerifyReceipt(ctx context.Context, d datadir.Dir, doc audit.SignedReceipt, steward peer.ID) (audit.ReceiptCheck, error) {
	return audit.Verify(doc, d.Authority(ctx, doc.Claims.Cluster), steward)
}
