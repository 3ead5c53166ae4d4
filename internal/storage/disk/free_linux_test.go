package disk

import (
	"errors"
	"testing"
)

func TestDiskWithoutASizeIsNotFull(t *testing.T) {
	if free, err := Free("/proc"); !errors.Is(err, ErrNoSize) {
		t.Errorf("Free = %d, %v, want ErrNoSize", free, err)
	}
}
