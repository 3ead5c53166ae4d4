package ipfsclienttest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Subject contains the two nodes that a test uses. Both are new and empty, and they are
// not connected. The suite tests the first one, Node. The second one, Other, can be
// another implementation.
type Subject struct{ Node, Other ipfsclient.Node }

// testTimeout limits operations that should succeed.
const testTimeout = 3 * time.Minute

// searchTime is the timeout for operations that need data that no node has.
const searchTime = 200 * time.Millisecond

// Run runs the conformance suite for an implementation of ipfsclient.Node. All tests use
// the same two nodes, but each test uses its own data.
func Run(t *testing.T, open func(*testing.T) Subject) {
	s := suite{open(t)}
	for _, c := range []struct {
		name string
		run  func(*testing.T, suite)
	}{
		{"identity", suiteIdentity},
		{"sign", suiteSign},
		{"golden", suiteGolden},
		{"golden only hash", suiteOnlyHash},
		{"add order and sizes", suiteAddOrder},
		{"add progress", suiteAddProgress},
		{"add pins", suiteAddPins},
		{"add keeps the owner's pin", suiteAddOwners},
		{"add several roots", suiteAddSeveral},
		{"add stopped by caller", suiteAddLeft},
		{"add with a read error", suiteAddBroken},
		{"add of nothing", suiteAddNothing},
		{"add of two files with the same name", suiteAddSameName},
		{"pin added data that is gone", suitePinAddedGone},
		{"pin and unpin", suitePin},
		{"pin names", suitePinNames},
		{"pin modes", suitePinModes},
		{"pin with both CID versions", suitePinVersions},
		{"pin part of another", suitePinIndirect},
		{"pins", suitePins},
		{"pin unknown", suitePinUnknown},
		{"pin cancelled", suitePinCancelled},
		{"concurrent pins", suitePinsAtOnce},
		{"sizes", suiteSizes},
		{"sizes offline", suiteSizesOffline},
		{"copy as CAR file", suiteCAR},
		{"open file", suiteOpenFile},
		{"open directory", suiteOpenDir},
		{"open missing paths", suiteOpenNothing},
		{"list", suiteList},
		{"names that are not UTF-8", suiteRawNames},
		{"repo stat", suiteRepoStat},
		{"connect to unreachable node", suiteConnectNobody},
		{"fetch", suiteFetch},
		{"fetch and pin a group", suiteGroup},
		{"fetch direct", suiteFetchDirect},
		{"fetch within quota", suiteRoom},
		{"fetch empty files", suiteFetchEmpty},
		{"read from other node", suiteReadRemote},
		{"gc", suiteGC},
		{"verify", suiteVerify},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, s) })
	}
}

type suite struct{ Subject }

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// oneFile returns a directory with one file. The file has random content, which is
// different in each test.
func oneFile(t *testing.T, name string, size int) files.Directory {
	return file(name, Noise(t.Name()+name, size))()
}

// add adds a directory to a node and returns the last file or directory that the method
// Add yields.
func add(t *testing.T, n ipfsclient.Node, dir files.Directory, opts pinset.AddOptions, pinName string) pinset.Added {
	t.Helper()
	all := addAll(t, n, dir, opts, pinName)
	return all[len(all)-1]
}

func addAll(t *testing.T, n ipfsclient.Node, dir files.Directory, opts pinset.AddOptions, pinName string) []pinset.Added {
	t.Helper()
	var all []pinset.Added
	for a, err := range n.Add(within(t, testTimeout), dir, opts, pinName) {
		if err != nil {
			t.Fatalf("add: %v", err)
		}
		if a.Distinct > 0 && !opts.OnlyHash {
			if sum, err := n.DAGSize(within(t, testTimeout), a.CID, pinset.Recursive); err != nil || sum.Bytes != a.Distinct {
				t.Errorf("%s: reported %d distinct bytes, DAGSize %d, %v", a.Path, a.Distinct, sum.Bytes, err)
			}
		}
		a.Distinct = 0 // ignore this field, because not all implementations set it
		all = append(all, a)
	}

	if len(all) == 0 {
		t.Fatal("add: yielded nothing")
	}
	return all
}

// oracle adds a directory to a new fake node, and returns the node and the expected
// results.
func oracle(t *testing.T, dir files.Directory, opts pinset.AddOptions) (*Fake, []pinset.Added) {
	t.Helper()
	f := (&World{}).Node()
	return f, addAll(t, f, dir, opts, "oracle")
}

func pin(t *testing.T, n ipfsclient.Node, c cid.Cid, opts pinset.PinOptions) {
	t.Helper()
	if err := n.Pin(within(t, testTimeout), c, opts); err != nil {
		t.Fatalf("pin %s: %v", c, err)
	}
}

func unpin(t *testing.T, n ipfsclient.Node, c cid.Cid, mode pinset.Mode) {
	t.Helper()
	if err := n.Unpin(within(t, testTimeout), c, mode); err != nil {
		t.Fatalf("unpin %s: %v", c, err)
	}
}

func wantPin(t *testing.T, n ipfsclient.Node, want pinset.NodePin) {
	t.Helper()
	got, err := n.PinOf(within(t, testTimeout), want.CID)
	if err != nil || got != want {
		t.Errorf("pin of %s: %+v, %v; want %+v", want.CID, got, err, want)
	}
}

func wantNoPin(t *testing.T, n ipfsclient.Node, c cid.Cid) {
	t.Helper()
	got, err := n.PinOf(within(t, testTimeout), c)
	wantKind(t, "pin of "+c.String(), err, pinset.KindNotFound)
	if err == nil {
		t.Errorf("%s has the pin %+v, want none", c, got)
	}
}

func wantKind(t *testing.T, what string, err error, want pinset.Kind) {
	t.Helper()
	switch {
	case err == nil:
		t.Errorf("%s: no error, want kind %s", what, want.Info().Name)
	case pinset.KindOf(err) != want:
		t.Errorf("%s: kind %s (%v), want %s", what, pinset.KindOf(err).Info().Name, err, want.Info().Name)
	}
}

// wantEnded calls a function, and checks that it returns quickly with an error that wraps
// the given one.
func wantEnded(t *testing.T, what string, want error, run func() error) {
	t.Helper()
	start := time.Now()
	err := run()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want it to wrap %q", what, err, want)
	}
	if took := time.Since(start); took > testTimeout {
		t.Errorf("%s: returned only after %v", what, took)
	}
}

func unknown(t *testing.T) cid.Cid {
	t.Helper()
	_, all := oracle(t, oneFile(t, "unknown", 100), pinset.AddOptions{})
	return all[0].CID
}

func (s suite) connect(t *testing.T) {
	t.Helper()
	id, err := s.Other.Identity(within(t, testTimeout))
	if err != nil {
		t.Fatalf("identity: %v", err)
	}

	var addrs []string
	for _, a := range id.Addresses {
		if !strings.Contains(a, "/p2p/") {
			a += "/p2p/" + id.Peer.String()
		}
		addrs = append(addrs, a)
	}

	if err := s.Node.Connect(within(t, testTimeout), addrs...); err != nil {
		t.Fatalf("connect to %q: %v", addrs, err)
	}
}
