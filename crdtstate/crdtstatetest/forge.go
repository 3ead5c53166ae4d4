package crdtstatetest

import (
	"context"
	"io"
	"slices"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Forgery is a snapshot that no compaction has made.
type Forgery struct {
	Hash   []byte
	acks   [][]byte
	frames [][]byte // as State.Snapshot yields them
}

// Forge makes a snapshot for the next epoch from the current snapshot of a state. It leaves out
// the keys for which omit is true, and the whole block if such a key is a control entry. The
// signers acknowledge the result.
func Forge(ctx context.Context, from *crdtstate.State, omit func(key string) bool, signers ...identity.Key) (*Forgery, error) {
	var frames [][]byte
	err := from.Snapshot(ctx, nil, 0, func(raw []byte) error {
		frames = append(frames, slices.Clone(raw))
		return nil
	})
	if err != nil {
		return nil, err
	}

	honest, err := compaction.OpenRoot(frames[0])
	if err != nil {
		return nil, err
	}

	cluster := from.Authority().Founding().ID()
	pieces := frames[2:]
	snapshot, chunks, err := forgeChunks(cluster, honest, pieces[:len(honest.Counts)], omit)
	if err != nil {
		return nil, err
	}

	f := &Forgery{Hash: snapshot.Hash(), acks: [][]byte{}}
	for _, key := range signers {
		ack, err := compaction.Ack{Epoch: snapshot.Epoch, Proposal: 1, Root: [32]byte(f.Hash)}.Sign(key, cluster)
		if err != nil {
			return nil, err
		}
		f.acks = append(f.acks, ack.Raw)
	}

	acks, err := cbor.Marshal(f.acks)
	f.frames = slices.Concat([][]byte{snapshot.Raw, acks}, chunks, pieces[len(honest.Counts):])
	return f, err
}

func forgeChunks(cluster identity.ClusterID, honest *compaction.Snapshot, chunks [][]byte, omit func(string) bool) (_ *compaction.Snapshot, forged [][]byte, err error) {
	chunker := compaction.Chunker{Emit: func(raw []byte) error {
		forged = append(forged, raw)
		return nil
	}}
	isOmitted := func(e identity.Entry) bool { return omit(e.Key) }
	for n, raw := range chunks {
		blocks, err := honest.OpenChunk(n, raw)
		if err != nil {
			return nil, nil, err
		}

		for _, b := range blocks {
			b.Entries = slices.DeleteFunc(b.Entries, func(e compaction.Entry) bool { return omit(e.Key) })
			if len(b.Raw) > 0 && slices.ContainsFunc(blocklog.Check(string(cluster), b.Raw).ControlEntries(), isOmitted) {
				b.Raw = []byte{}
			}
			if err := chunker.Add(b); err != nil {
				return nil, nil, err
			}
		}
	}

	root := honest.Root
	root.Epoch = honest.Epoch + 1
	root.Prev = honest.Hash()
	if err := chunker.End(&root); err != nil {
		return nil, nil, err
	}

	snapshot, err := root.Encode()
	return snapshot, forged, err
}

// InstallAt offers the snapshot to a state, as a peer does over the network.
func (f *Forgery) InstallAt(ctx context.Context, to *crdtstate.State) error {
	frames := f.frames
	return to.InstallSnapshot(ctx, func() ([]byte, error) {
		if len(frames) == 0 {
			return nil, io.EOF
		}
		raw := frames[0]
		frames = frames[1:]
		return raw, nil
	})
}

// Plant is like InstallAt for the forger's own state, which then passes the acknowledgements on.
// The state needs an invite that names the snapshot.
func (f *Forgery) Plant(ctx context.Context, own *crdtstate.State) error {
	for _, raw := range f.acks {
		if _, err := own.AddCompactionRecord(ctx, raw); err != nil {
			return err
		}
	}
	return f.InstallAt(ctx, own)
}
