package merge

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/ipfs/go-ds-crdt/pb"
	ipld "github.com/ipfs/go-ipld-format"
	logging "github.com/ipfs/go-log/v2"
	"google.golang.org/protobuf/proto"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
)

// datastore is the datastore that go-ds-crdt (the library) uses. It stores the library's
// entries in KeyStates. Only one goroutine of the library uses it at a time. Its writes
// do not have to be atomic, because after an error all uncommitted changes are discarded.
type datastore struct{ m *Merger }

const namespace = "/c"

// keyKind is a kind of key in the datastore of go-ds-crdt v0.6.8. A test fails if
// go-ds-crdt uses other kinds.
type keyKind int

const (
	versionKey   keyKind = iota // version of the data format
	dirtyKey                    // exists while go-ds-crdt considers its DAG damaged
	headKey                     // height of a head
	mergedKey                   // exists if a block was merged
	elementKey                  // exists if a block has set a key
	tombstoneKey                // exists if a block's value for a key was removed
	valueKey                    // current value of a key
	priorityKey                 // height of the block that has set the current value, plus one
)

type libraryKey struct {
	kind  keyKind
	state *change
	block cid.Cid
}

var errKey = errors.New("unexpected call by go-ds-crdt (please report this bug)")

func (m *Merger) parse(key string) (k libraryKey, err error) {
	path, _ := strings.CutPrefix(key, namespace)
	switch {
	case path == "/crdt_version":
		return libraryKey{kind: versionKey}, nil
	case path == "/d":
		return libraryKey{kind: dirtyKey}, nil
	case strings.HasPrefix(path, "/h/"):
		k.kind = headKey
		k.block, err = m.parseBlock(path[2:])
		return k, err
	case strings.HasPrefix(path, "/b/"):
		k.kind = mergedKey
		k.block, err = m.parseBlock(path[2:])
		return k, err
	case !strings.HasPrefix(path, "/s/") || len(path) < 5 || path[4] != '/':
		return k, fmt.Errorf("%w: %s", errKey, key)
	}

	cut := strings.LastIndexByte(path, '/')
	switch set, last := path[3], path[cut:]; {
	case set == 's' || set == 't':
		k.kind = elementKey
		if set == 't' {
			k.kind = tombstoneKey
		}
		if k.block, err = m.parseBlock(last); err != nil {
			return k, err
		}
	case set == 'k' && last == "/v":
		k.kind = valueKey
	case set == 'k' && last == "/p":
		k.kind = priorityKey
	default:
		return k, fmt.Errorf("%w: %s", errKey, key)
	}

	k.state, err = m.loadKey(path[4:max(4, cut)])
	return k, err
}

func (m *Merger) parseBlock(id string) (cid.Cid, error) {
	if id == m.lastID {
		return m.lastBlock, nil
	}
	c, err := dshelp.DsKeyToCidV1(ds.RawKey(id), cid.DagProtobuf)
	if err != nil || len(c.Hash()) != 34 {
		return cid.Undef, fmt.Errorf("%w: block %s", errKey, id)
	}
	m.lastID = id
	m.lastBlock = c
	return c, nil
}

func (d datastore) Get(_ context.Context, key ds.Key) ([]byte, error) {
	k, err := d.m.parse(key.String())
	switch {
	case err != nil:
		return nil, d.m.fail(err)
	case k.kind == versionKey:
		return binary.AppendUvarint(nil, 2), nil // current version of the format, so go-ds-crdt has nothing to migrate
	case k.kind != valueKey && k.kind != priorityKey:
		return nil, d.m.fail(fmt.Errorf("%w: get %s", errKey, key))
	case k.state.Value == nil:
		return nil, ds.ErrNotFound
	case k.kind == priorityKey:
		return binary.AppendUvarint(nil, k.state.Priority+1), nil
	}
	return k.state.Value, nil
}

func (d datastore) Has(_ context.Context, key ds.Key) (bool, error) {
	k, err := d.m.parse(key.String())
	if err != nil {
		return false, d.m.fail(err)
	}

	switch k.kind {
	case dirtyKey:
		return false, nil
	case mergedKey:
		merged, err := d.m.isMerged(k.block)
		return merged, d.m.fail(err)
	case tombstoneKey:
		return k.state.isRemoved(k.block), nil
	case valueKey, priorityKey:
		return k.state.Value != nil, nil
	}
	return false, d.m.fail(fmt.Errorf("%w: has %s", errKey, key))
}

func (d datastore) GetSize(ctx context.Context, key ds.Key) (int, error) {
	v, err := d.Get(ctx, key)
	return len(v), err
}

// Query returns all heads, or the blocks that have set the queried key.
func (d datastore) Query(_ context.Context, q query.Query) (query.Results, error) {
	var out []query.Entry
	if q.Prefix == namespace+"/h" {
		for c, height := range d.m.heads {
			out = append(out, query.Entry{Key: q.Prefix + blocklog.ElementID(c), Value: binary.AppendUvarint(nil, height)})
		}
		return query.ResultsWithEntries(q, out), nil
	}

	key, ok := strings.CutPrefix(q.Prefix, namespace+"/s/s")
	if !ok {
		return nil, d.m.fail(fmt.Errorf("%w: query %s", errKey, q.Prefix))
	}

	state, err := d.m.loadKey(key)
	if err != nil {
		return nil, d.m.fail(err)
	}

	for _, pos := range state.Live {
		c, err := d.m.log.CID(pos)
		if errors.Is(err, blocklog.ErrUnknown) {
			continue // after a crash, this block is not in the log until Epoch.replay adds it
		}
		if err != nil {
			return nil, d.m.fail(err)
		}
		out = append(out, query.Entry{Key: q.Prefix + blocklog.ElementID(c)})
	}
	return query.ResultsWithEntries(q, out), nil
}

func (d datastore) Put(_ context.Context, key ds.Key, value []byte) error {
	k, err := d.m.parse(key.String())
	if err != nil {
		return d.m.fail(err)
	}

	switch k.kind {
	case headKey:
		d.m.heads[k.block], err = uvarint(value)
	case mergedKey:
		err = d.m.setMerged(k.block)
	case elementKey:
		err = d.m.addElement(k.state, k.block)
	case tombstoneKey:
		err = d.m.removeElement(k.state, k.block)
	case valueKey:
		k.state.Value = value
		k.state.dirty = true
	case priorityKey:
		k.state.Priority, err = uvarint(value)
		k.state.Priority-- // go-ds-crdt stores the priority plus one
		k.state.dirty = true
	default:
		err = fmt.Errorf("the new changes could not be merged, and are not in effect (unknown key %s from go-ds-crdt)", key)
	}
	return d.m.fail(err)
}

func uvarint(b []byte) (uint64, error) {
	v, n := binary.Uvarint(b)
	if n <= 0 || v == 0 {
		return 0, fmt.Errorf("%w: height %x", errKey, b)
	}
	return v, nil
}

func (d datastore) Delete(_ context.Context, key ds.Key) error {
	k, err := d.m.parse(key.String())
	if err != nil {
		return d.m.fail(err)
	}

	switch k.kind {
	case headKey:
		delete(d.m.heads, k.block)
	case valueKey:
		k.state.Value = nil
		k.state.dirty = true
	case priorityKey: // nothing to do, because Priority is not used without a value
	default:
		return d.m.fail(fmt.Errorf("%w: delete %s", errKey, key))
	}
	return nil
}

func (datastore) Sync(context.Context, ds.Key) error { return nil }
func (datastore) Close() error                       { return nil }

// broadcaster passes new blocks to the library go-ds-crdt, which expects them as
// broadcasts by other peers. The method send returns when the library has merged the
// blocks.
type broadcaster struct {
	messages chan []byte
	merged   chan struct{}
	busy     bool // true while go-ds-crdt merges a message; only used by Next
}

func newBroadcaster() *broadcaster {
	return &broadcaster{messages: make(chan []byte), merged: make(chan struct{}, 1)}
}

func (b *broadcaster) send(blocks []cid.Cid) error {
	if len(blocks) == 0 {
		return nil
	}
	m := &pb.CRDTBroadcast{Heads: make([]*pb.Head, len(blocks))}
	for i, c := range blocks {
		m.Heads[i] = &pb.Head{Cid: c.Bytes()}
	}

	raw, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode heads: %w", err)
	}

	b.messages <- raw
	<-b.merged
	return nil
}

func (b *broadcaster) Next(ctx context.Context) ([]byte, error) {
	if b.busy {
		b.busy = false
		b.merged <- struct{}{}
	}
	select {
	case raw := <-b.messages:
		b.busy = true
		return raw, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Broadcast does nothing, because package gossip announces new blocks.
func (*broadcaster) Broadcast(context.Context, []byte) error { return nil }

// dagService lets go-ds-crdt read blocks from the log.
type dagService struct{ m *Merger }

func (s dagService) Get(_ context.Context, c cid.Cid) (ipld.Node, error) {
	n, err := s.m.read(c)
	return n, s.m.fail(err)
}

func (s dagService) GetMany(ctx context.Context, cs []cid.Cid) <-chan *ipld.NodeOption {
	out := make(chan *ipld.NodeOption, 1)
	defer close(out)
	if len(cs) != 1 {
		out <- &ipld.NodeOption{Err: s.m.fail(fmt.Errorf("%w: read %d blocks at once", errKey, len(cs)))}
		return out
	}
	n, err := s.Get(ctx, cs[0])
	out <- &ipld.NodeOption{Node: n, Err: err}
	return out
}

func (m *Merger) read(c cid.Cid) (ipld.Node, error) {
	if m.node != nil && m.node.Cid() == c {
		return m.node, nil
	}
	pos, err := m.log.Position(c)
	if err != nil {
		return nil, err
	}
	if pos < 0 {
		return nil, ipld.ErrNotFound{Cid: c}
	}

	b, err := m.log.Block(uint64(pos))
	if err != nil {
		return nil, err
	}
	if b.Raw == nil { // the block is in the snapshot
		data, err := proto.Marshal(b.Delta)
		return merkledag.NodeWithData(data), err
	}

	raw, err := blocks.NewBlockWithCid(b.Raw, b.CID)
	if err != nil {
		return nil, err
	}

	m.node, err = merkledag.DecodeProtobufBlock(raw)
	return m.node, err
}

// errorLog saves the errors that go-ds-crdt logs, so that Merge returns them.
type errorLog struct {
	logging.StandardLogger // gets all messages except errors
	m                      *Merger
}

func (l errorLog) Error(args ...any)            { _ = l.m.fail(errors.New(fmt.Sprint(args...))) }
func (l errorLog) Errorf(f string, args ...any) { _ = l.m.fail(fmt.Errorf(f, args...)) }
