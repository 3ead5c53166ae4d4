package httpserver

import (
	"bytes"
	"io"
	"testing"

	"github.com/ipfs/boxo/files"
	car "github.com/ipld/go-car/v2"
)

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func TestPaddingOfACARCannotFillTheMemory(t *testing.T) {
	start := bytes.NewBuffer(bytes.Clone(car.Pragma))
	if _, err := car.NewHeader(1).WithDataPadding(1 << 40).WriteTo(start); err != nil {
		t.Fatal(err)
	}
	padding := &io.LimitedReader{R: zeros{}, N: 2 * maxParsed}
	if _, err := openCAR("a.car", files.NewReaderFile(io.MultiReader(start, padding))); err == nil || padding.N == 0 {
		t.Errorf("the error is %v, and %d bytes were not read", err, padding.N)
	}
}
