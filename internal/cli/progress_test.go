package cli

import (
	"flag"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/urfave/cli/v2"
)

func TestPipeGetsALineOfProgressAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		bar := newProgressBar(cli.NewContext(app(Streams{Err: &out}), new(flag.FlagSet), nil), "saving", 600e6)
		for range 150 {
			time.Sleep(time.Second)
			bar.Add(1, 2e6)
		}
		bar.Clear()

		want := "saving 60 files, 120 MB of 600 MB, 2 MB/s, 0:04:00 left\nsaving 120 files, 240 MB of 600 MB, 2 MB/s, 0:03:00 left\n"
		if out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	})
}
