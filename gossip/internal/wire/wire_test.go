package wire

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	"github.com/klauspost/compress/zstd"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/multiformats/go-multihash"
)

func cidFor(s string) []byte {
	sum, _ := multihash.Sum([]byte(s), multihash.SHA2_256, -1)
	return cid.NewCidV1(cid.DagProtobuf, sum).Bytes()
}

func TestFrames(t *testing.T) {
	long := bytes.Repeat([]byte{7}, 300<<10)
	for _, tc := range []struct {
		name  string
		in    []byte
		limit int
		want  []byte
		err   error
	}{
		{"empty", []byte{0}, 10, []byte{}, nil},
		{"short", []byte{2, 8, 9}, 10, []byte{8, 9}, nil},
		{"at the limit", []byte{2, 8, 9}, 2, []byte{8, 9}, nil},
		{"above the limit", []byte{3, 8, 9, 9}, 2, nil, ErrTooLarge},
		{"long", append(binary.AppendUvarint(nil, uint64(len(long))), long...), 1 << 20, long, nil},
		{"nothing", nil, 10, nil, io.EOF},
		{"length cut off", []byte{0x80}, 10, nil, ErrCutOff},
		{"body cut off", []byte{5, 1, 2}, 10, nil, ErrCutOff},
		{"long body cut off", []byte{0x80, 0x80, 0x10, 1, 2}, 1 << 20, nil, ErrCutOff},
		{"length beyond 64 bits", bytes.Repeat([]byte{0xff}, 11), 10, nil, ErrForm},
		{"length spelled long", []byte{0x82, 0}, 10, nil, ErrForm},
		{"huge length", []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}, 1 << 20, nil, ErrTooLarge},
	} {
		got, err := ReadFrame(bufio.NewReader(bytes.NewReader(tc.in)), tc.limit)
		if !errors.Is(err, tc.err) || !bytes.Equal(got, tc.want) {
			t.Errorf("%s: got %d bytes, %v; want %d bytes, %v", tc.name, len(got), err, len(tc.want), tc.err)
		}
	}
}

func TestPackedMessagesAreSmallAndComplete(t *testing.T) {
	p, err := NewPacker()
	if err != nil {
		t.Fatal(err)
	}

	small := [][]byte{[]byte("a delta")}
	large := slices.Repeat([][]byte{cidFor("a")}, 100)
	for name, tc := range map[string]struct {
		m    *Message
		most int // size in bytes
	}{
		"the head is the last delta": {&Message{Heads: [][]byte{headOf(small)}, Blocks: small}, 13},
		"another head":               {&Message{Heads: [][]byte{cidFor("a")}, Blocks: small}, 54},
		"many similar deltas":        {&Message{Heads: [][]byte{headOf(large)}, Blocks: large}, 100},
	} {
		b, err := p.Pack(tc.m)
		if err != nil || len(b) > tc.most {
			t.Errorf("%s: %d bytes, %v; want at most %d", name, len(b), err, tc.most)
		}
		if got, err := p.Unpack(b); err != nil || !cmp.Equal(tc.m, got, cmpopts.EquateEmpty()) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

func TestDecompressionBombIsRefused(t *testing.T) {
	p, err := NewPacker()
	if err != nil {
		t.Fatal(err)
	}

	enc, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}

	bomb := enc.EncodeAll(make([]byte, 100<<20), []byte{packZstd})
	if len(bomb) > MaxMessage {
		t.Fatalf("the bomb is %d bytes", len(bomb))
	}
	if _, err := p.Unpack(bomb); !errors.Is(err, ErrForm) {
		t.Errorf("got %v", err)
	}
}

func send(t testing.TB, blocks ...[]byte) []byte {
	t.Helper()
	var buf bytes.Buffer
	w, err := NewBlockWriter(&buf)
	if err != nil {
		t.Fatal(err)
	}

	for _, b := range blocks {
		if err := w.Write(b); err != nil {
			t.Fatal(err)
		}
	}

	if err := w.End(); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

func read(b []byte) (blocks [][]byte, err error) {
	r, err := NewBlockReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}

	for {
		raw, err := r.Next()
		if err == io.EOF {
			return blocks, nil
		}
		if err != nil {
			return blocks, err
		}
		blocks = append(blocks, raw)
	}
}

func TestTruncatedStreams(t *testing.T) {
	blocks := [][]byte{[]byte("one"), bytes.Repeat([]byte("two"), 50_000), bytes.Repeat([]byte{3}, 100_000)}
	whole := send(t, blocks...)
	got, err := read(whole)
	if err != nil || !cmp.Equal(got, blocks) {
		t.Fatalf("%d deltas, %v", len(got), err)
	}

	for cut := range len(whole) - 1 {
		got, err := read(whole[:cut])
		if err == nil && cut < len(whole)-8 { // the end of a zstd stream contains no data
			t.Fatalf("cut at %d of %d: no error", cut, len(whole))
		}
		for i := range got {
			if !bytes.Equal(got[i], blocks[i]) {
				t.Fatalf("cut at %d: delta %d changed", cut, i)
			}
		}
	}
}

func TestTooLargeBlockIsRefused(t *testing.T) {
	var buf bytes.Buffer
	enc, _ := zstd.NewWriter(&buf, zstd.WithWindowSize(window))
	_, _ = enc.Write(binary.AppendUvarint(nil, MaxBlock+1))
	_, _ = enc.Write(make([]byte, 10<<20))
	_ = enc.Close()
	if _, err := read(buf.Bytes()); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func TestGarbageStreamIsInvalid(t *testing.T) {
	wide := new(bytes.Buffer)
	enc, _ := zstd.NewWriter(wide, zstd.WithWindowSize(8<<20))
	_, _ = enc.Write(make([]byte, 10<<20))
	_ = enc.Close()
	broken := send(t, bytes.Repeat([]byte("abc"), 1000))
	broken[len(broken)/2] ^= 0x55
	for name, b := range map[string][]byte{"text": []byte("no zstd at all"), "wide window": wide.Bytes(), "flipped bit": broken} {
		if _, err := read(b); !errors.Is(err, ErrForm) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// resetStream is a stream that the other peer has reset.
type resetStream struct{ network.Stream }

func (resetStream) SetReadDeadline(time.Time) error { return nil }
func (resetStream) Read([]byte) (int, error)        { return 0, network.ErrReset }

func TestInterruptedStreamIsNotInvalid(t *testing.T) {
	r, err := NewBlockReader(TimedStream{resetStream{}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Next(); !errors.Is(err, ErrCutOff) || errors.Is(err, ErrForm) {
		t.Errorf("got %v", err)
	}
}

// pins returns data that compresses like a delta of n pins.
func pins(n int) []byte {
	r := rand.NewChaCha8([32]byte{4})
	var out []byte
	for range n {
		var b [32]byte
		_, _ = r.Read(b[:])
		sum := sha256.Sum256(b[:])
		raw := append([]byte{1, 0x55, 0x12, 0x20}, sum[:]...)
		out = append(out, "\x0a\xb0\x01\x0a\x42/p/b"+base32.StdEncoding.WithPadding(-1).EncodeToString(raw)+"/-"...)
		out = append(out, "\xa5acX$"...)
		out = append(out, raw...)
		out = append(out, "cminbmax2dmodeirecursiveename"...)
	}
	return out
}

func TestBytesPerPin(t *testing.T) {
	raw := pins(500)
	if per := len(send(t, raw)) / 500; per > 120 {
		t.Errorf("%d bytes a pin (%d unpacked), want at most 120: the rest of the 150 is for heads", per, len(raw)/500)
	} else {
		t.Logf("%d bytes a pin, %d unpacked", per, len(raw)/500)
	}
}

func FuzzUnpack(f *testing.F) {
	p, err := NewPacker()
	if err != nil {
		f.Fatal(err)
	}

	for _, m := range []Message{
		{Heartbeat: &Heartbeat{Heads: [][]byte{cidFor("a")}, Digest: make([]byte, 32), Seq: 3}},
		{Heads: [][]byte{cidFor("a")}, Blocks: [][]byte{bytes.Repeat([]byte("x"), 1000)}},
		{StatusReport: []byte("s")},
	} {
		b, _ := p.Pack(&m)
		f.Add(b)
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := p.Unpack(b)
		if err != nil {
			return
		}
		again, err := p.Pack(m)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := p.Unpack(again); err != nil || !cmp.Equal(m, back, cmpopts.EquateEmpty()) {
			t.Fatalf("Unpack after Pack: %v (-want +got):\n%s", err, cmp.Diff(m, back))
		}
	})
}

func FuzzSync(f *testing.F) {
	req, _ := encode(Request{Heartbeat: Heartbeat{Digest: make([]byte, 32)}, Want: [][]byte{cidFor("w")}, Seqs: []Seq{{Peer: []byte("p"), Seq: 1}}})
	ans, _ := encode(Answer{Heartbeat: Heartbeat{Digest: make([]byte, 32)}, StatusReports: [][]byte{{1}}})
	f.Add(req)
	f.Add(ans)
	f.Add(append(ans, send(f, []byte("delta"))...))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := func() *bufio.Reader { return bufio.NewReader(bytes.NewReader(b)) }
		_, _ = ReadMessage[Request](r(), MaxRequest)
		_, _ = ReadMessage[JoinRequest](r(), MaxRequest)
		_, _ = ReadMessage[JoinResponse](r(), MaxAnswer)
		if _, err := ReadMessage[Answer](r(), MaxAnswer); err != nil {
			return
		}
		_, _ = read(b)
	})
}

func FuzzBlocks(f *testing.F) {
	f.Add(send(f, []byte("one"), []byte("two")))
	f.Fuzz(func(t *testing.T, b []byte) {
		blocks, err := read(b)
		if err != nil {
			return
		}
		for _, raw := range blocks {
			if len(raw) == 0 || len(raw) > MaxBlock {
				t.Fatalf("a delta of %d bytes", len(raw))
			}
		}
	})
}

func encode(v any) ([]byte, error) {
	var buf bytes.Buffer
	err := WriteMessage(&buf, v)
	return buf.Bytes(), err
}
