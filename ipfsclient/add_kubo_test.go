//go:build secondtier

package ipfsclient_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func fileOf(content []byte) files.Directory {
	return files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)})
}

// kuboWithoutPins starts a Kubo and removes the pin that every new repository has.
func kuboWithoutPins(t *testing.T) *ipfsclient.Client {
	t.Helper()
	c, err := ipfsclient.New(ipfsclient.Config{API: kubotest.Start(t).API, HasOwner: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pinsOf(t, c) {
		if err := c.Unpin(t.Context(), p.CID, pinset.Recursive); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// lastAdded adds dir and returns the last entry.
func lastAdded(t *testing.T, c *ipfsclient.Client, dir files.Directory, opts pinset.AddOptions, name string) pinset.Added {
	t.Helper()
	var last pinset.Added
	for a, err := range c.Add(t.Context(), dir, opts, name) {
		if err != nil {
			t.Fatal(err)
		}
		last = a
	}
	return last
}

func pinsOf(t *testing.T, c *ipfsclient.Client) []pinset.NodePin {
	t.Helper()
	var all []pinset.NodePin
	for p, err := range c.Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

func TestKuboAddKeepsOwnersPins(t *testing.T) {
	c := kuboWithoutPins(t)
	content := ipfsclienttest.Noise(t.Name(), 700_000)
	root := lastAdded(t, c, fileOf(content), pinset.AddOptions{}, "").CID
	for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
		if err := c.Pin(t.Context(), root, pinset.PinOptions{Mode: mode, Name: "the owner's"}); err != nil {
			t.Fatal(err)
		}
		const name = "pinfold:abcdefghijklmnop ours"
		lastAdded(t, c, fileOf(content), pinset.AddOptions{}, name)

		want := []pinset.NodePin{{CID: root, Mode: mode, Name: "the owner's"}, {CID: wrapper.Wrapper{Mark: wrapper.MarkIn(name), Item: root}.CID(), Name: name}}
		if pins := pinsOf(t, c); len(pins) != len(want) || !slices.Contains(pins, want[0]) || !slices.Contains(pins, want[1]) {
			t.Errorf("pins = %+v, want %+v", pins, want)
		}
		if err := c.Unpin(t.Context(), root, pinset.Recursive); err != nil {
			t.Fatal(err)
		}
	}

	if err := c.Unpin(t.Context(), pinsOf(t, c)[0].CID, pinset.Recursive); err != nil {
		t.Fatal(err)
	}

	// An existing recursive pin of ours stays unchanged. A name without a mark gets no wrapper.
	for _, name := range []string{"ours", "ours", "ours again"} {
		lastAdded(t, c, fileOf(content), pinset.AddOptions{}, name)
		if pins := pinsOf(t, c); !slices.Equal(pins, []pinset.NodePin{{CID: root, Name: "ours"}}) {
			t.Errorf("pins %+v, want only ours", pins)
		}
	}

	if err := c.Unpin(t.Context(), root, pinset.Recursive); err != nil {
		t.Fatal(err)
	}
	if err := c.Pin(t.Context(), root, pinset.PinOptions{Mode: pinset.Direct, Name: "ours"}); err != nil {
		t.Fatal(err)
	}

	lastAdded(t, c, fileOf(content), pinset.AddOptions{}, "ours")
	if pins := pinsOf(t, c); !slices.Equal(pins, []pinset.NodePin{{CID: root, Name: "ours"}}) {
		t.Errorf("pins %+v, want our direct pin to be recursive now", pins)
	}
}

func TestKuboFailedAddLeavesNoPin(t *testing.T) {
	c := kuboWithoutPins(t)
	boom := errors.New("the disk broke")
	broken := io.MultiReader(strings.NewReader(strings.Repeat("x", 700_000)), iotest.ErrReader(boom))
	for _, err := range c.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(broken)}), pinset.AddOptions{}, "ours") {
		if !errors.Is(err, boom) {
			t.Errorf("%v, want %v", err, boom)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	endless := io.MultiReader(bytes.NewReader(ipfsclienttest.Noise(t.Name(), 1<<20)), waits{ctx.Done(), boom})
	for a, err := range c.Add(ctx, files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(endless)}), pinset.AddOptions{Progress: true}, "ours") {
		if a.Bytes > 0 {
			cancel()
		}
		if a.CID != cid.Undef {
			t.Errorf("added %+v, %v", a, err)
		}
	}

	cancel()
	kubotest.Eventually(t, tiertest.Hang, "no pin is left", func() error {
		if pins := pinsOf(t, c); len(pins) > 0 {
			return errors.New(pins[0].CID.String() + " is pinned as " + pins[0].Name)
		}
		return nil
	})
}

func TestKuboAddReportsProgress(t *testing.T) {
	c := kuboWithoutPins(t)
	const size = 3 << 20
	data := ipfsclienttest.Noise(t.Name(), size)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	reported := make(chan struct{})
	firstReport := sync.OnceFunc(func() { close(reported) })
	defer context.AfterFunc(ctx, firstReport)()
	source := io.MultiReader(bytes.NewReader(data[:size/2]), waits{reported, io.EOF}, bytes.NewReader(data[size/2:]))
	var sent uint64
	for a, err := range c.Add(ctx, files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(source)}), pinset.AddOptions{Progress: true}, "ours") {
		switch {
		case err != nil:
			t.Fatal(err)
		case a.CID.Defined():
			if sent != size {
				t.Errorf("progress ended at %d bytes, want %d", sent, size)
			}
		case a.Path != "f" || a.Bytes < sent:
			t.Errorf("progress %+v after %d bytes", a, sent)
		default:
			sent = a.Bytes
			firstReport()
		}
	}

	if ctx.Err() != nil {
		t.Error("no progress before the end of the file")
	}
	for range c.Add(t.Context(), fileOf(data), pinset.AddOptions{Progress: true}, "ours") {
		break // must not hang
	}
}

// waits is a reader that returns an error when the channel is closed.
type waits struct {
	until <-chan struct{}
	err   error
}

func (w waits) Read([]byte) (int, error) {
	<-w.until
	return 0, w.err
}

// A client has uploaded a CAR file that lacks blocks.
func TestKuboBlamesIncompleteUpload(t *testing.T) {
	c := kuboWithoutPins(t)
	root := lastAdded(t, c, fileOf(ipfsclienttest.Noise(t.Name(), 1000)), pinset.AddOptions{OnlyHash: true}, "").CID
	if err := c.PinAdded(t.Context(), root, "ours", pinset.Base{}); err == nil || !strings.Contains(err.Error(), "incomplete") || strings.Contains(err.Error(), "garbage") {
		t.Error(err)
	}
}

func TestKuboPreservesTimes(t *testing.T) {
	c := kuboWithoutPins(t)
	var opts pinset.AddOptions
	opts.Layout.KeepMtime = true
	dated := func() files.Directory {
		info, err := os.Stat("doc.go")
		if err != nil {
			t.Fatal(err)
		}
		return files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderStatFile(strings.NewReader("x"), info)})
	}
	if lastAdded(t, c, dated(), opts, "").CID == lastAdded(t, c, dated(), pinset.AddOptions{}, "").CID {
		t.Error("Kubo has not stored the time")
	}
}

func TestReferenceToAFileIsNoCopy(t *testing.T) {
	kubo := kubotest.Start(t, kubotest.Set("Experimental.FilestoreEnabled", true))
	c, err := ipfsclient.New(ipfsclient.Config{API: kubo.API, HasOwner: true})
	if err != nil {
		t.Fatal(err)
	}
	film, path := bytes.Repeat([]byte("frames "), 100_000), filepath.Join(filepath.Dir(kubo.Repo), "film")
	if err := os.WriteFile(path, film, 0o600); err != nil {
		t.Fatal(err)
	}
	root := cid.MustParse(strings.TrimSpace(kubo.Run("add", "-Q", "--nocopy", "--cid-version=1", path)))
	before := pinsOf(t, c)

	const mark = "0123456789abcdef"
	var addErr error
	for _, addErr = range c.Add(t.Context(), fileOf(film), pinset.AddOptions{CIDVersion: 1}, "pinfold:"+mark+" film") {
	}
	pinErr := c.Pin(t.Context(), wrapper.Wrapper{Mark: mark, Item: root}.CID(), pinset.PinOptions{})
	if after := pinsOf(t, c); !errors.Is(addErr, pinset.ErrReference) || !errors.Is(pinErr, pinset.ErrReference) || len(after) != len(before) {
		t.Errorf("the add gives %v, and the pin %v; the pins are %v", addErr, pinErr, after)
	}
	lastAdded(t, c, fileOf([]byte("another film")), pinset.AddOptions{CIDVersion: 1}, "pinfold:"+mark+" other")
}
