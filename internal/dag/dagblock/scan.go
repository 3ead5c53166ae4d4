package dagblock

import (
	"bytes"
	"errors"
	"io"

	"github.com/ipfs/go-cid"
	"github.com/ipld/go-ipld-prime/codec/dagjson"
	"github.com/ipld/go-ipld-prime/datamodel"
	"github.com/ipld/go-ipld-prime/node/basicnode"
	"github.com/multiformats/go-multicodec"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/pinfold/pinfold/pinset"
)

// The codecs for which package cid has no names.
const (
	plainCBOR = 0x51
	plainJSON = 0x0200
)

// maxNesting is the number of maps and lists inside each other that go-ipld-prime accepts.
const maxNesting = 1024

var (
	errStopped   = errors.New("the caller needs no more links")
	errMalformed = errors.New("it is malformed")
	errNested    = errors.New("it is inside a CID, and contains another long CID")
)

// rawLink is a link as a block contains it. It is valid only during the call that gets it.
type rawLink struct {
	cid  []byte
	name []byte // only in dag-pb
	size uint64 // only in dag-pb
	path []step // only in the other codecs
}

// step leads to a value in a map or a list.
type step struct {
	key   []byte
	index int // -1 in a map
}

// shape counts what a block contains. In dag-pb, only the links count.
type shape struct {
	links, maps, keys, values int
}

// scanner is the state of one pass over a block.
type scanner struct {
	shape
	path   []step
	found  func(rawLink) error
	isJOSE bool
}

// CheckCodec returns an error of KindInvalid unless Links can read the blocks with a CID's codec.
func CheckCodec(k cid.Cid) error {
	switch k.Type() {
	case cid.Raw, cid.DagProtobuf, cid.DagCBOR, plainCBOR, cid.DagJOSE, cid.DagJSON, plainJSON:
		return nil
	}
	return pinset.Invalid("%s has the codec %s, whose links pinfold cannot read", k, multicodec.Code(k.Type())).
		WithHint("it reads dag-pb, raw, dag-cbor, cbor, dag-jose, dag-json and json. Add a CAR file of the data as an ordinary file")
}

// scan calls found for each link in a block. It ends without an error if found returns errStopped.
func scan(k cid.Cid, data []byte, found func(rawLink) error) (shape, error) {
	s := &scanner{found: found}
	var err error
	switch k.Type() {
	case cid.Raw:
	case cid.DagProtobuf:
		err = s.protobuf(data)
	case cid.DagCBOR, plainCBOR, cid.DagJOSE:
		s.isJOSE = k.Type() == cid.DagJOSE
		if data, err = s.cbor(data); err == nil && len(data) > 0 {
			err = errMalformed
		}
	case cid.DagJSON, plainJSON:
		isDAG := k.Type() == cid.DagJSON
		err = dagjson.DecodeOptions{ParseLinks: isDAG, ParseBytes: isDAG}.Decode(jsonValue{s}, bytes.NewReader(data))
	default:
		err = errors.New("pinfold does not know its codec")
	}

	if err != nil && !errors.Is(err, errStopped) {
		return shape{}, pinset.Invalid("block %s: cannot read its links: %w", k, err)
	}
	return s.shape, nil
}

func (s *scanner) link(l rawLink) error {
	s.links++
	l.path = s.path
	return s.found(l)
}

// The numbers of the fields of dag-pb.
const (
	nodeData, nodeLink           = 1, 2
	linkHash, linkName, linkSize = 1, 2, 3
)

func (s *scanner) protobuf(data []byte) error {
	for len(data) > 0 {
		f, rest, err := nextField(data)
		if err != nil || f.isNumber || f.number != nodeData && f.number != nodeLink {
			return errMalformed
		}
		data = rest
		if f.number == nodeData {
			continue
		}

		l, err := protobufLink(f.bytes)
		if err != nil {
			return err
		}
		if err := s.link(l); err != nil {
			return err
		}
	}
	return nil
}

func protobufLink(data []byte) (l rawLink, err error) {
	var last protowire.Number
	for len(data) > 0 {
		var f field
		f, data, err = nextField(data)
		if err != nil || f.number <= last || f.isNumber != (f.number == linkSize) {
			return l, errMalformed
		}
		last = f.number

		switch f.number {
		case linkHash:
			l.cid = f.bytes
		case linkName:
			l.name = f.bytes
		case linkSize:
			l.size = f.value
		default:
			return l, errMalformed
		}
	}
	if len(l.cid) == 0 {
		return l, errMalformed
	}
	return l, nil
}

// field is a field of a protobuf message, with either a value or bytes.
type field struct {
	number   protowire.Number
	isNumber bool
	value    uint64
	bytes    []byte
}

func nextField(data []byte) (f field, rest []byte, err error) {
	number, kind, n := protowire.ConsumeTag(data)
	if n < 0 {
		return f, nil, errMalformed
	}
	data = data[n:]

	f = field{number: number, isNumber: kind == protowire.VarintType}
	switch kind {
	case protowire.VarintType:
		f.value, n = protowire.ConsumeVarint(data)
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(data)
	default:
		n = -1
	}
	if n < 0 {
		return f, nil, errMalformed
	}
	return f, data[n:], nil
}

// The major types of CBOR that are more than their head, and the tag of a link.
const (
	cborBytes, cborText, cborList, cborMap, cborTag = 2, 3, 4, 5, 6

	linkTag = 42
)

// isSignedLink reports whether a value is the payload of a signature in dag-jose. That is a CID without
// a tag. Kubo follows it, and calls it "link".
func (s *scanner) isSignedLink(value []byte) bool {
	if !s.isJOSE || len(s.path) != 1 || string(s.path[0].key) != "payload" {
		return false
	}
	_, err := cid.Cast(value)
	return err == nil
}

// cbor reads one value, and returns the data behind it.
func (s *scanner) cbor(data []byte) (rest []byte, err error) {
	it, rest, err := nextItem(data)
	if err != nil {
		return nil, err
	}
	s.values++

	switch {
	case it.major == cborList || it.major == cborMap:
		return s.cborEntries(it, rest)
	case it.major == cborBytes && s.isSignedLink(it.bytes):
		s.links++
		return rest, s.found(rawLink{cid: it.bytes, path: []step{{key: []byte("link"), index: -1}}})
	case it.major != cborBytes || !it.hasTag: // go-ipld-prime ignores the tags of other values
		return rest, nil
	case it.tag != linkTag || len(it.bytes) == 0 || it.bytes[0] != 0:
		return nil, errMalformed
	}
	return rest, s.link(rawLink{cid: it.bytes[1:]})
}

func (s *scanner) cborEntries(of item, data []byte) (rest []byte, err error) {
	depth := len(s.path)
	if depth == maxNesting || of.count > uint64(len(data)) {
		return nil, errMalformed
	}
	if of.major == cborMap {
		s.maps++
	}

	for i := range int(of.count) {
		at := step{index: i}
		if of.major == cborMap {
			var key item
			if key, data, err = nextItem(data); err != nil || key.major != cborText {
				return nil, errMalformed
			}
			s.keys++
			at = step{key: key.bytes, index: -1}
		}

		s.path = append(s.path[:depth], at)
		if data, err = s.cbor(data); err != nil {
			return nil, err
		}
	}
	s.path = s.path[:depth]
	return data, nil
}

// item is a value of CBOR, without the entries of a list or a map.
type item struct {
	major  byte
	count  uint64
	bytes  []byte
	hasTag bool
	tag    uint64
}

func nextItem(data []byte) (it item, rest []byte, err error) {
	it.major, it.count, data, err = nextHead(data)
	if err == nil && it.major == cborTag {
		it.hasTag = true
		it.tag = it.count
		it.major, it.count, data, err = nextHead(data)
	}

	switch {
	case err != nil:
		return it, nil, err
	case it.major == cborTag:
		return it, nil, errMalformed
	case it.major != cborBytes && it.major != cborText:
		return it, data, nil
	case it.count > uint64(len(data)):
		return it, nil, io.ErrUnexpectedEOF
	}
	it.bytes = data[:it.count]
	return it, data[it.count:], nil
}

func nextHead(data []byte) (major byte, n uint64, rest []byte, err error) {
	if len(data) == 0 {
		return 0, 0, nil, io.ErrUnexpectedEOF
	}
	major, info := data[0]>>5, data[0]&31
	if info < 24 {
		return major, uint64(info), data[1:], nil
	}

	end := 1 + 1<<(info-24)
	if info > 27 || len(data) < end { // IPLD has no values of indefinite length
		return 0, 0, nil, errMalformed
	}
	for _, b := range data[1:end] {
		n = n<<8 | uint64(b)
	}
	return major, n, data[end:], nil
}

// jsonValue gets the values from go-ipld-prime's decoder of JSON, and keeps only its position.
type jsonValue struct{ s *scanner }

func (v jsonValue) BeginMap(int64) (datamodel.MapAssembler, error) {
	v.s.maps++
	v.s.path = append(v.s.path, step{index: -1})
	return jsonMap{v}, v.count()
}

func (v jsonValue) BeginList(int64) (datamodel.ListAssembler, error) {
	v.s.path = append(v.s.path, step{index: -1})
	return jsonList{v}, v.count()
}

func (v jsonValue) AssignLink(l datamodel.Link) error {
	v.s.values++
	return v.s.link(rawLink{cid: []byte(l.Binary())})
}

func (v jsonValue) Finish() error {
	v.s.path = v.s.path[:len(v.s.path)-1]
	return nil
}

func (v jsonValue) count() error {
	v.s.values++
	return nil
}

func (v jsonValue) AssignNull() error                { return v.count() }
func (v jsonValue) AssignBool(bool) error            { return v.count() }
func (v jsonValue) AssignInt(int64) error            { return v.count() }
func (v jsonValue) AssignFloat(float64) error        { return v.count() }
func (v jsonValue) AssignString(string) error        { return v.count() }
func (v jsonValue) AssignBytes([]byte) error         { return v.count() }
func (v jsonValue) AssignNode(datamodel.Node) error  { return errors.ErrUnsupported }
func (jsonValue) Prototype() datamodel.NodePrototype { return basicnode.Prototype.Any }

type jsonList struct{ jsonValue }

func (l jsonList) AssembleValue() datamodel.NodeAssembler {
	l.s.path[len(l.s.path)-1].index++
	return l.jsonValue
}

func (l jsonList) ValuePrototype(int64) datamodel.NodePrototype { return l.Prototype() }

type jsonMap struct{ jsonValue }

func (m jsonMap) AssembleEntry(key string) (datamodel.NodeAssembler, error) {
	m.s.keys++
	at := &m.s.path[len(m.s.path)-1]
	at.key = append(at.key[:0], key...)
	return m.jsonValue, nil
}

func (m jsonMap) AssembleKey() datamodel.NodeAssembler          { return m.jsonValue }
func (m jsonMap) AssembleValue() datamodel.NodeAssembler        { return m.jsonValue }
func (m jsonMap) KeyPrototype() datamodel.NodePrototype         { return m.Prototype() }
func (m jsonMap) ValuePrototype(string) datamodel.NodePrototype { return m.Prototype() }
