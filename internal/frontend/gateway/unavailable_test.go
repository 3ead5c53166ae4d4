package gateway

import (
	"net/http"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func TestMissingPieceOfAFileSaysTryLater(t *testing.T) {
	s := newSite(t)
	sizes := unixfs.NewFSNode(unixfs.TFile)
	node := new(merkledag.ProtoNode)
	for _, piece := range []cid.Cid{s.beach, s.diary} {
		sizes.AddBlockSize(uint64(len(s.data[piece])))
		if err := node.AddRawLink("", &ipld.Link{Cid: piece}); err != nil {
			t.Fatal(err)
		}
	}

	data, err := sizes.GetBytes()
	if err != nil {
		t.Fatal(err)
	}

	node.SetData(data)
	file := s.store(node)
	s.pins[file] = pinset.Pin{CID: file, Mode: pinset.Recursive}
	s.expect(member, at(file, ""), 200, "sand and seadear diary")

	delete(s.data, s.diary)
	s.expect(member, at(file, ""), 504, "try again later")
	s.expect(func(r *http.Request, _ *httpserver.Rules) { r.Header.Set("Range", "bytes=14-") }, at(file, ""), 504, "try again later")
}
