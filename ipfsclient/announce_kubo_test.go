//go:build secondtier

package ipfsclient

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func TestWrappedItemIsFoundInTheDHT(t *testing.T) {
	dht := []kubotest.Config{
		kubotest.Set("Routing.Type", "dhtserver"), kubotest.Set("Routing.LoopbackAddressesOnLanDHT", true),
		kubotest.Set("Provide.Enabled", true), kubotest.Set("Provide.Strategy", "roots"),
	}
	holder, stranger := kubotest.Start(t, dht...), kubotest.Start(t, dht...)
	kubotest.Connect(t, holder, stranger)
	c, err := New(Config{API: holder.API})
	if err != nil {
		t.Fatal(err)
	}

	pinWrapped := func(mark string) cid.Cid {
		item := merkledag.NewRawNode([]byte(mark))
		if err := c.callWithFile(t.Context(), request{command: "block/put", idle: time.Minute}, item.RawData(), &struct{}{}); err != nil {
			t.Fatal(err)
		}
		holder.Run("pin", "add", wrapperOf(mark, item.Cid()).String())
		return item.Cid()
	}
	isFound := func(k cid.Cid) bool {
		return strings.Contains(stranger.Run("routing", "findprovs", "-n1", k.String()), holder.ID)
	}
	ours, theirs := pinWrapped(testMark), pinWrapped("of another peer.")

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = NewAnnouncer(c, testMark, slog.New(slog.DiscardHandler)).Run(ctx) })

	kubotest.Eventually(t, tiertest.Hang, "the stranger finds the item", func() error {
		if !isFound(ours) {
			return errors.New("no provider")
		}
		return nil
	})
	if isFound(theirs) {
		t.Error("the item below the wrapper of another peer was announced")
	}
}
