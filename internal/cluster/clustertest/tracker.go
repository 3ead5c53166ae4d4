package clustertest

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// Tracker returns what the test has set.
type Tracker struct {
	TrashBytes uint64

	Mu           sync.Mutex
	Items        map[string]pinset.Local // by the key's prefix
	Holding      pinset.HoldingReport
	Recovered    []cid.Cid
	AllRecovered int
	Protected    []cid.Cid
	Charged      uint64 // bytes of the DAG that was protected last
	Settled      int    // of them
	Fail         error  // of Protect
	order        *[]string
	node         *ipfsclienttest.Fake
	subscribers  []func(cid.Cid)
	Trash        map[cid.Cid]time.Time        // until when the data of each removed pin is kept
	Conditions   map[cid.Cid]repair.Condition // results of Condition
}

// Set sets the status of an item.
func (f *Tracker) Set(l pinset.Local) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Items[pinset.Key(l.CID, "")] = l
	for _, changed := range f.subscribers {
		changed(l.CID)
	}
}

func (f *Tracker) Local(_ context.Context, c cid.Cid) (pinset.Local, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if l, ok := f.Items[pinset.Key(c, "")]; ok {
		return l, nil
	}
	return pinset.Local{CID: c, Status: pinset.StatusRemote}, nil
}

func (f *Tracker) All(context.Context) iter.Seq2[pinset.Local, error] {
	f.Mu.Lock()
	items := maps.Clone(f.Items)
	f.Mu.Unlock()
	return func(yield func(pinset.Local, error) bool) {
		for _, k := range slices.Sorted(maps.Keys(items)) {
			if !yield(items[k], nil) {
				return
			}
		}
	}
}

func (f *Tracker) Fetches(context.Context, int) (out []pinset.Local, err error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, k := range slices.Sorted(maps.Keys(f.Items)) {
		if f.Items[k].Status != pinset.StatusPinned {
			out = append(out, f.Items[k])
		}
	}
	return out, nil
}

func (f *Tracker) Recover(_ context.Context, c cid.Cid) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Recovered = append(f.Recovered, c)
	return nil
}

func (f *Tracker) RecoverAll(context.Context) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.AllRecovered++
	return nil
}

func (*Tracker) BaseOf(cid.Cid, pinset.PlacementKey) pinset.Base { return pinset.Base{} }

func (f *Tracker) Measure(ctx context.Context, c cid.Cid, _ pinset.PlacementKey) (pinset.Added, error) {
	size, err := f.node.DAGSize(ctx, c, pinset.Recursive)
	return pinset.Added{CID: c, Distinct: size.Bytes}, err
}

func (f *Tracker) Protect(_ context.Context, dag pinset.ImportedDAG) (settled func(), err error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Fail != nil {
		return nil, f.Fail
	}

	f.Protected = append(f.Protected, dag.CID)
	f.Charged = dag.Size
	*f.order = append(*f.order, "protect")
	return func() {
		f.Mu.Lock()
		defer f.Mu.Unlock()
		f.Settled++
		*f.order = append(*f.order, "settled")
	}, nil
}

func (f *Tracker) PinName(name string) string        { return "mark " + name }
func (f *Tracker) AwaitUnpins(context.Context)       {}
func (f *Tracker) KeepFetched(context.Context) error { return nil }

// RestartFetches does nothing.
func (f *Tracker) RestartFetches(context.Context) error { return nil }
func (f *Tracker) Usage() pinset.Usage                  { return pinset.Usage{Used: 42, Queued: 7, Trash: f.TrashBytes} }

func (*Tracker) RefusedAddHint() pinset.Todo { return pinset.Advise("make room") }

func (f *Tracker) Report() pinset.HoldingReport {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Holding
}

func (f *Tracker) Subscribe(changed func(cid.Cid)) { f.subscribers = append(f.subscribers, changed) }

func (f *Tracker) Kept(ctx context.Context, cids []cid.Cid) (out []pinset.Local, err error) {
	for _, c := range cids {
		if l, _ := f.Local(ctx, c); l.Status == pinset.StatusPinned {
			out = append(out, l)
		}
	}
	return out, nil
}

func (f *Tracker) EmptyTrash(_ context.Context, cids []cid.Cid, _ pinset.TrashChoice) (done pinset.EmptiedTrash, err error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for c := range f.Trash {
		if cids == nil || slices.Contains(cids, c) {
			delete(f.Trash, c)
			done.Freed.Add(100)
		}
	}
	return done, nil
}

func (*Tracker) TrashSize(context.Context) (pinset.TrashSize, error) { return pinset.TrashSize{}, nil }

func (*Tracker) KeptInTrash(context.Context, cid.Cid) (bool, error) { return false, nil }

func (f *Tracker) InTrash(_ context.Context, c cid.Cid) (pinset.Trashed, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return pinset.Trashed{Until: max(f.Trash[c].Unix(), 0)}, nil
}

func (f *Tracker) Condition(_ context.Context, c cid.Cid) (repair.Condition, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Conditions[c], nil
}
