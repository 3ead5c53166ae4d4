package ipfsclient_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestPinningService(t *testing.T) {
	fake := &ipfsclienttest.PinningService{Token: "secret", Fetch: func(r ipfsclienttest.PinRequest) error {
		if !slices.Contains(r.Origins, "/dns4/b.example.com/tcp/1") {
			return errors.New("nobody has it")
		}
		return nil
	}}

	s := newPinningService(t, fake, "bearer:secret")
	ctx, file := t.Context(), testCID(1)
	pin := func(name string) error { return s.Pin(ctx, file, pinset.PinOptions{Name: name}) }

	_ = s.Connect(ctx, "/ip4/10.0.0.1/tcp/1")
	if err := pin("pinfold:a"); err == nil || !strings.Contains(err.Error(), "nobody has it") {
		t.Errorf("pin data that the service cannot find: %v", err)
	}
	if p, err := s.PinOf(ctx, file); err != nil || !p.Incomplete {
		t.Errorf("pin that has failed: %+v, %v", p, err)
	}

	_ = s.Connect(ctx, "/dns4/a.example.com/tcp/1", "/dns4/b.example.com/tcp/1")
	for _, name := range []string{"pinfold:a", "pinfold:a", "pinfold:b"} { // the last one renames the pin
		if err := pin(name); err != nil {
			t.Fatal(err)
		}
		if p, err := s.PinOf(ctx, file); err != nil || p != (pinset.NodePin{CID: file, Name: name}) {
			t.Errorf("pin: %+v, %v", p, err)
		}
	}

	if r := fake.Requests(); len(r) != 1 || r[0].Origins[2] != "/ip4/10.0.0.1/tcp/1" {
		t.Errorf("requests: %+v, want a single one, with the private address last", r)
	}

	owner := newPinningService(t, fake, "bearer:secret")
	_ = owner.Connect(ctx, "/dns4/b.example.com/tcp/1")
	if err := owner.Pin(ctx, file, pinset.PinOptions{Name: "mine"}); err != nil {
		t.Fatal(err)
	}

	for range 2 { // the second time, there is nothing to remove
		if err := s.Unpin(ctx, file, pinset.Recursive); err != nil {
			t.Fatal(err)
		}
	}

	if p, err := s.PinOf(ctx, file); err != nil || p.Name != "mine" {
		t.Errorf("after unpin: %+v, %v, want the owner's pin", p, err)
	}
}

func TestPinningServiceQueue(t *testing.T) {
	fake := &ipfsclienttest.PinningService{Token: "secret"}
	s := newPinningService(t, fake, "bearer:secret")
	_ = s.Connect(t.Context(), "/ip4/10.0.0.1/tcp/1")
	for range 2 {
		if err := s.Pin(t.Context(), testCID(1), pinset.PinOptions{Name: "pinfold:a"}); !errors.Is(err, pinset.ErrQueued) {
			t.Errorf("pin: %v, want ErrQueued", err)
		}
	}
	if len(fake.Requests()) != 1 {
		t.Errorf("requests: %+v, want a single one", fake.Requests())
	}
}

func TestPinningServiceListsAllPages(t *testing.T) {
	fake := &ipfsclienttest.PinningService{Token: "secret", PageSize: 2, Fetch: func(ipfsclienttest.PinRequest) error { return nil }}
	s := newPinningService(t, fake, "bearer:secret")
	_ = s.Connect(t.Context(), "/ip4/10.0.0.1/tcp/1")
	for i := range 3 {
		if err := s.Pin(t.Context(), testCID(i), pinset.PinOptions{Name: "pinfold:a"}); err != nil {
			t.Fatal(err)
		}
	}

	seen := map[cid.Cid]bool{}
	for p, err := range s.Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		seen[p.CID] = true
	}

	if len(seen) != 3 {
		t.Errorf("%d pins, want 3", len(seen))
	}
}

func TestPinningServiceErrors(t *testing.T) {
	fake := &ipfsclienttest.PinningService{Token: "secret"}
	_, err := newPinningService(t, fake, "bearer:wrong").Identity(t.Context())
	if pinset.KindOf(err) != pinset.KindUnavailable || !strings.Contains(err.Error(), "UNAUTHORIZED") || !strings.Contains(pinset.HintOf(err), "ipfs.auth") {
		t.Errorf("wrong token: %v (%s)", err, pinset.HintOf(err))
	}
	s := newPinningService(t, fake, "bearer:secret")
	if _, err := s.Open(t.Context(), testCID(1).String()); err == nil || pinset.HintOf(err) == "" {
		t.Errorf("read: %v", err)
	}
	if err := s.PinAdded(t.Context(), testCID(1), "", pinset.Base{}); err == nil || pinset.HintOf(err) == "" {
		t.Errorf("add: %v", err)
	}
}

// A service that ignores the filter by CID returns the requests for other data, too.
func TestPinningServiceIgnoresFilter(t *testing.T) {
	fake := &ipfsclienttest.PinningService{Token: "secret", Fetch: func(ipfsclienttest.PinRequest) error { return nil }}
	s := newPinningService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		q.Del("cid")
		r.URL.RawQuery = q.Encode()
		fake.ServeHTTP(w, r)
	}), "bearer:secret")

	_ = s.Connect(t.Context(), "/ip4/10.0.0.1/tcp/1")
	for i := range 2 {
		if err := s.Pin(t.Context(), testCID(i), pinset.PinOptions{Name: "pinfold:a"}); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.Unpin(t.Context(), testCID(0), pinset.Recursive); err != nil {
		t.Fatal(err)
	}
	if r := fake.Requests(); len(r) != 1 || r[0].CID != testCID(1).String() {
		t.Errorf("after one of two pins was removed: %+v", r)
	}
}

func newPinningService(t *testing.T, fake http.Handler, auth string) *ipfsclient.PinningService {
	t.Helper()
	srv := httptest.NewServer(fake)
	t.Cleanup(srv.Close)
	s, err := ipfsclient.NewPinningService(ipfsclient.Config{API: srv.URL, Auth: auth, PinPrefix: "pinfold:"})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func testCID(i int) cid.Cid {
	hash, err := multihash.Sum(fmt.Append(nil, i), multihash.SHA2_256, -1)
	if err != nil {
		panic(err)
	}
	return cid.NewCidV1(cid.DagProtobuf, hash)
}
