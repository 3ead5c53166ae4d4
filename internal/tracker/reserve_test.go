package tracker

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

func TestSmallUploadsRespectTheReserve(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Disk: 1 << 30})
		r.cfg.Reserve = 2 << 30
		defer r.start().stop()
		u := r.Upload(t.Context(), strings.NewReader("small"))
		defer u.Done(false)
		if _, err := io.ReadAll(u); !errors.Is(err, account.ErrDiskReserve) {
			t.Errorf("%v, want %v", err, account.ErrDiskReserve)
		}
	})
}
