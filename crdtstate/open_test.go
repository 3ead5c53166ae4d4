package crdtstate_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

func TestOpenNamesWhatIsWrongWithTheConfig(t *testing.T) {
	ids := identitytest.New(t, 1)
	dir := t.TempDir()
	for want, cfg := range map[string]crdtstate.Config{
		"no Founding":           {Dir: dir, Key: ids.Keys[0]},
		"no Key":                {Dir: dir, Founding: ids.Founding},
		"no Dir":                {Founding: ids.Founding, Key: ids.Keys[0]},
		"want badger or pebble": {Dir: dir, Founding: ids.Founding, Key: ids.Keys[0], Store: "bolt"},
	} {
		if _, err := crdtstate.Open(t.Context(), cfg); pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}

	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the next attempt would find %v, %v", left, err)
	}
}

func TestOpenUsesTheStoreThatTheDirectoryHas(t *testing.T) {
	ids := identitytest.New(t, 1)
	dir := t.TempDir()
	for _, store := range []string{"pebble", ""} {
		s, err := crdtstate.Open(t.Context(), crdtstate.Config{Dir: dir, Store: store, Founding: ids.Founding, Key: ids.Keys[0]})
		if err == nil {
			err = s.Close()
		}
		if err != nil {
			t.Fatalf("store %q: %v", store, err)
		}
	}
}

func TestFounderIsToldToCommitItsRecordFirst(t *testing.T) {
	ids := identitytest.New(t, 1)
	s, err := crdtstate.Open(t.Context(), crdtstate.Config{Disk: crdtstatetest.Memory(), Founding: ids.Founding, Key: ids.Keys[0]})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	pin := pinset.Pin{CID: cid.MustParse("bafkqaalb")}
	_, err = s.Commit(t.Context(), pinset.Op{Key: pin.Key(), Value: orExit(pin.Encode())})
	if pinset.KindOf(err) != pinset.KindForbidden || !strings.Contains(err.Error(), "first commit its own member record") {
		t.Errorf("error = %v, want one that asks for the member record", err)
	}
}

func TestCloseAfterTheStoreCouldNotBeOpenedAgain(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	var failure error
	s, err := crdtstate.OpenOver(c.Config(0), func() (store.DB, error) {
		db, _ := new(storetest.MemoryDir).Open(0)
		return db, failure
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.Enter(s, 0)

	failure = errors.New("input/output error")
	s.FailWrite(failure)
	if _, err := s.Commit(t.Context(), crdtstatetest.PinOp(crdtstatetest.Pin(1))); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Fatalf("Commit: error = %v, want KindUnavailable", err)
	}
	if err := s.Close(); err != nil {
		t.Errorf("Close: %v", err)
	}
}
