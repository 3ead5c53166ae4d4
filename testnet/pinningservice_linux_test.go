package testnet_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// A peer stores its copies at a Pinning Service, which has to fetch them from a member.
func TestPinningServiceAsNode(t *testing.T) {
	member, remote := kubotest.Start(t), kubotest.Start(t)
	n := testnettest.Start(t, testnet.Options{Peers: 1, APIs: []string{member.API}})
	kubo, err := ipfsclient.New(ipfsclient.Config{API: remote.API})
	if err != nil {
		t.Fatal(err)
	}

	service := &ipfsclienttest.PinningService{Token: "secret", Fetch: func(r ipfsclienttest.PinRequest) error {
		for _, a := range r.Origins {
			_ = kubo.Connect(t.Context(), a) // one of the addresses is enough
		}
		return kubo.Pin(t.Context(), cid.MustParse(r.CID), pinset.PinOptions{Name: r.Name})
	}}

	srv := httptest.NewServer(service)
	defer srv.Close()
	for key, value := range map[string]string{"NODE": "pinning-service", "API": srv.URL, "AUTH": "bearer:secret"} {
		t.Setenv("PINFOLD_IPFS_"+key, value)
	}

	if err := n.AddPeer(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	peer := n.Peers[1]

	content := testnettest.Random(1_000_000)
	file := testnettest.Add(t, n.Peers[0], content, 2)
	awaitCopies(t, n, 1)
	testnettest.AwaitPins(t, remote, map[cid.Cid]string{file: "recursive"})

	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)})
	for _, err := range peer.Client.Add(t.Context(), dir, nil) {
		if err == nil || !strings.Contains(err.Error(), "Pinning Service") {
			t.Errorf("add to the service: %v", err)
		}
	}

	if _, err := n.Peers[0].Client.Unpin(t.Context(), pinset.Removal{CID: file}); err != nil {
		t.Fatal(err)
	}
	kubotest.Eventually(t, time.Minute, "the service has no requests", func() error {
		if all := service.Requests(); len(all) > 0 {
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
}
