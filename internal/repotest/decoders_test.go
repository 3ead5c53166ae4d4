package repotest

import (
	"regexp"
	"strings"
	"testing"
)

// generalDecoder matches the calls that build the whole tree of a block, or all paths in it.
var generalDecoder = regexp.MustCompile(`\.(DecodeProtobuf|DecodeProtobufBlock|DecodeNode|LookupDecoder|NewDAGService|NewBlocksBackend|` +
	`NodeFetcherFromBlockstore|DefaultLinkSystem)\(|\b(ipld|dagcbor|dagjson)\.Decode\b|\.Tree\("`)

// mayDecode says why a file or folder may use a general decoder.
var mayDecode = map[string]string{
	"internal/dag/dagblock/":                           "it checks each block first",
	"crdtstate/":                                       "members have signed its blocks",
	"internal/frontend/gateway/visit.go":               "it calls dagblock.Reserve",
	"httpproxy/dag.go":                                 "it calls dagblock.Reserve",
	"internal/features/publish/exportdag/exportdag.go": "it calls dagblock.Reserve",
	"httpproxy/put.go":                                 "it decodes the upload of a client that may write",
	"internal/ipfsnode/dag.go":                         "boxo's DAG service only stores blocks there",
}

func TestOnlyDagblockDecodesBlocks(t *testing.T) {
	for _, s := range sources(t) {
		isAllowed := s.test || isTestSupport(s.dir)
		for prefix := range mayDecode {
			isAllowed = isAllowed || strings.HasPrefix(s.path, prefix)
		}
		if isAllowed {
			continue
		}
		if call := generalDecoder.Find(s.text); call != nil {
			t.Errorf("%s has %q, which lets a stranger's block fill the memory: use package dagblock", s.path, call)
		}
	}
}
