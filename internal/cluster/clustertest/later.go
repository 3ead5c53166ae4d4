package clustertest

import (
	"context"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// A rig lacks the components that stand on the cluster. Their stand-ins panic where a test would need the real ones.

// SetSplitter replaces the stand-in that splits nothing.
func (p *Peer) SetSplitter(s cluster.Splitter) { p.splitter.Splitter = s }

// SetPaths replaces the stand-in that resolves no address.
func (p *Peer) SetPaths(paths cluster.Paths) { p.paths.Paths = paths }

type noSplitter struct{ cluster.Splitter }

func (noSplitter) Plan(pinset.Pin, uint64, bool) (bool, error) { return false, nil }
func (noSplitter) WillSplit(context.Context, pinset.Pin) bool  { return false }
func (noSplitter) Written(context.Context, pinset.Pin) error   { return nil }
func (noSplitter) Removed(context.Context, pinset.Pin)         {}

type noPaths struct{}

func (noPaths) Written(context.Context, []pinset.Pin) error { return nil }
func (noPaths) Removing(pinset.Pin)                         {}

type noCarrier struct{}

func (noCarrier) Contributed(context.Context, *item.Draft) ([]string, error) { return nil, nil }

func (noCarrier) Carry(context.Context, *item.Draft, pinset.Pin, pinset.UnknownFiles) (cluster.Carried, error) {
	return cluster.Carried{}, nil
}

type noPrivacy struct{ cluster.Privacy }

func (noPrivacy) IsPrivate(pinset.Item) bool                   { return false }
func (noPrivacy) CheckPlain(context.Context, string) error     { return nil }
func (noPrivacy) Shared(context.Context) (guard.Shared, error) { return guard.Shared{}, nil }

func (noPrivacy) Rules(_ context.Context, job cluster.Job) (guard.Rules, error) {
	return job.Rules(), nil
}

func (noPrivacy) Mark(context.Context, cid.Cid) (bool, error) { return false, nil }

func (noPrivacy) NoteImport(context.Context) error { return nil }

// ItemStoreOn is like the field ItemStore, but reads the blocks with another function.
func (p *Peer) ItemStoreOn(reader func(context.Context, cid.Cid) ipld.DAGService) *item.Store {
	cfg := p.items
	cfg.Reader = reader
	return item.New(cfg)
}
