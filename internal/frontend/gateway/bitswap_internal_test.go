package gateway

import (
	"context"
	"errors"
	"testing"

	"github.com/ipfs/boxo/bitswap/network/bsnet"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-varint"

	"github.com/pinfold/pinfold/pinset"
)

// oneBlock has one block, and counts the bytes that wait for the upload limit.
type oneBlock struct {
	block blocks.Block
	sent  int
}

func (o *oneBlock) GetOrRebuild(_ context.Context, k cid.Cid) ([]byte, error) {
	if k != o.block.Cid() {
		return nil, pinset.NotFound("no such block")
	}
	return o.block.RawData(), nil
}

func (o *oneBlock) GetShared(ctx context.Context, k cid.Cid) ([]byte, error) {
	return o.GetOrRebuild(ctx, k)
}

func (o *oneBlock) WaitToSend(_ context.Context, bytes int) error {
	o.sent += bytes
	return nil
}

func TestOnlyBlocksSentToStrangersCountAgainstTheUploadLimit(t *testing.T) {
	ctx := t.Context()
	source := &oneBlock{block: blocks.NewBlock([]byte("12345"))}
	local := NewBlockstore(source)
	limited := NewLimitedBlockstore(source)
	k := source.block.Cid()
	_, errLocal := local.Get(ctx, k)
	_, errSize := limited.GetSize(ctx, k)
	_, errGet := limited.Get(ctx, k)
	if err := errors.Join(errLocal, errSize, errGet); err != nil || source.sent != 5 {
		t.Errorf("counted %d bytes: %v", source.sent, err)
	}
	if _, err := limited.Get(ctx, blocks.NewBlock([]byte("other")).Cid()); !ipld.IsNotFound(err) {
		t.Errorf("a missing block: %v", err)
	}
}

func TestNodeRefusesLargeMessagesAndATakenPort(t *testing.T) {
	key, _, _ := crypto.GenerateEd25519Key(nil)
	cfg := NodeConfig{Key: key, Listen: []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0")}}
	store := NewBlockstore(&oneBlock{})
	nobody := func() []ma.Multiaddr { return nil }
	s, err := newBitswapServer(cfg, store, nobody)
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()

	cfg.Listen = s.addrs()
	if second, err := newBitswapServer(cfg, store, nobody); err == nil {
		second.close()
		t.Error("two servers listen on one port")
	}

	stranger, err := libp2p.New(libp2p.NoListenAddrs)
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()

	if err := stranger.Connect(t.Context(), peer.AddrInfo{ID: s.host.ID(), Addrs: s.addrs()}); err != nil {
		t.Fatal(err)
	}
	stream, err := stranger.NewStream(t.Context(), s.host.ID(), bsnet.ProtocolBitswap)
	if err != nil {
		t.Fatal(err)
	}

	_, _ = stream.Write(varint.ToUvarint(maxWantsSize + 1)) // an error would show in Read
	if _, err := stream.Read(make([]byte, 1)); !errors.Is(err, network.ErrReset) {
		t.Errorf("after the length of a large message: %v", err)
	}
}
