package pinset

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestOpenHintNamesOnlyTheCauseThatTheErrorShows(t *testing.T) {
	for name, tc := range map[string]struct {
		err  error
		want string
	}{
		"no mmap":           {syscall.ENODEV, "mmap"},
		"no mmap, as text":  {fmt.Errorf("map file: %v", syscall.ENODEV), "mmap"},
		"a similar text":    {syscall.ENXIO, "move it away"},
		"no permission":     {&fs.PathError{Op: "open", Path: "key", Err: syscall.EACCES}, "access"},
		"a hint of its own": {Invalid("too new").WithHint("upgrade"), "upgrade"},
		"wrong contents":    {errors.New("bad checksum"), "move it away"},
	} {
		got := HintOf(Invalid("open: %w", tc.err).WithOpenHint("move it away"))
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s: the hint is %q, want %q", name, got, tc.want)
		}
	}
}
