//go:build secondtier

package peers_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// exportFile runs "state export", and returns the file.
func exportFile(t *testing.T, p *daemontest.Peer, flags ...string) string {
	file := filepath.Join(t.TempDir(), "export")
	runCommand(t, p, slices.Concat([]string{"state", "export"}, flags, []string{file})...)
	return file
}

func tempFile(t *testing.T, content []byte) string {
	file := filepath.Join(t.TempDir(), "file")
	daemontest.NoError(t, os.WriteFile(file, content, 0o600))
	return file
}

// searchesFor reports whether a peer would ask strangers for a CID that it has pinned.
func searchesFor(t *testing.T, p *daemontest.Peer, k cid.Cid) bool {
	t.Helper()
	if pins := daemontest.Must(p.Daemon.State().PinsOf(t.Context(), k)); len(pins) == 0 {
		t.Fatalf("%s has no pin", k)
	}
	return !p.Daemon.Fetcher().IsPrivate(t.Context(), k)
}

func TestImportIsSearchedForOnlyIfStrangersKnowIt(t *testing.T) {
	t.Parallel()
	old := daemontest.New(t, 1, nil)
	ann := old.Peers[0]
	added := uploader{t, ann, rand.New(rand.NewPCG(1, 0))}
	roots := []cid.Cid{added.add(added.folder(), "from=here"), added.add(added.folder(), "")}
	private, privateCAR := exportFile(t, ann), exportFile(t, ann, "--car")

	old.SetPolicy("public", "true")
	list := daemontest.Must(ann.Get(t.Context(), publish.Start)).CID
	listCAR := daemontest.Must(io.ReadAll(daemontest.Must(ann.CAR(t.Context(), list))))
	var listLines []byte
	for line, err := range ann.Stream(t.Context(), publish.Read, publish.Source{Path: list}) {
		daemontest.NoError(t, err)
		listLines = fmt.Appendf(listLines, "%s\n", line)
	}

	// The first line of one export must not speak for the pins of another.
	public, _ := ann.ExportState(t)
	publicHead, _, _ := bytes.Cut(public, []byte("\n"))
	joined := fmt.Appendf(nil, "%s\n%s", publicHead, daemontest.Must(os.ReadFile(private)))
	renamed := bytes.Replace(public, []byte(`"name":"`), []byte(`"name":"not `), 1)

	for name, row := range map[string]struct {
		file string
		want bool
	}{
		"the export of a public cluster":             {tempFile(t, public), true},
		"the CAR file of a public cluster":           {exportFile(t, ann, "--car"), true},
		"the CAR file of a published list":           {tempFile(t, listCAR), true},
		"the lines of a published list":              {tempFile(t, listLines), true},
		"the export of a members-only cluster":       {private, false},
		"the CAR file of a members-only cluster":     {privateCAR, false},
		"a private export after a public first line": {tempFile(t, joined), false},
		"a first line with a wrong signature":        {tempFile(t, renamed), false},
	} {
		t.Run(name, func(t *testing.T) {
			heir := daemontest.New(t, 1, nil).Peers[0]
			_, _ = tryCommand(t, heir, "state", "import", "--partial", row.file) // it fails if it skips a line; searchesFor checks the pins

			for _, root := range roots {
				wantSame(t, "searches", searchesFor(t, heir, root), row.want)
			}

			// Evictions and automatic merges rely on this.
			pin := daemontest.Must(heir.Daemon.State().Pin(t.Context(), roots[0], ""))
			wantSame(t, "counts as uploaded", pin.IsUploaded(), true)
		})
	}
}

// Like a published list, the exports of formats 1 to 3 have no policy.
func TestRecordedExportsStayPrivate(t *testing.T) {
	t.Parallel()
	eachFixture(t, func(t *testing.T, fixture string) {
		heir := daemontest.New(t, 1, nil).Peers[0]
		heir.ImportState(t, []byte(readJSON[fixtureFacts](t, fixture, "facts.json").Export), pinset.ImportOptions{})

		for _, v := range versionsNamed(t, heir, "diary") {
			wantSame(t, "searches", searchesFor(t, heir, v.CID), false)
		}
	})
}

// farNode finds data only if it may ask strangers.
type farNode struct{ *ipfsclienttest.Fake }

func (n farNode) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	if pinset.IsMembersOnly(ctx) {
		<-ctx.Done()
		return ctx.Err()
	}
	return n.Fake.Pin(ctx, c, opts)
}

// At the first of these times, the fetch still runs. At the others, it waits for its next attempt.
func TestPublicImportRestartsFetchesThatAskOnlyMembers(t *testing.T) {
	t.Parallel()
	for _, after := range []time.Duration{5 * time.Second, 2 * time.Minute, time.Hour} {
		t.Run(after.String(), func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				old := daemontest.New(t, 1, nil)
				item := old.Peers[0].AddNamed(t, "letter", "Dear all")
				private, _ := old.Peers[0].ExportState(t)
				old.SetPolicy("public", "true")
				public, _ := old.Peers[0].ExportState(t)

				next := old.Elsewhere()
				heir := next.Prepare(nil)
				node := farNode{heir.Node.(*ipfsclienttest.Fake)}
				heir.Node = node
				next.Add(heir, "")
				heir.ImportState(t, private, pinset.ImportOptions{})
				time.Sleep(after)
				wantSame(t, "held after the private export", node.Holds(item), false)

				heir.ImportState(t, public, pinset.ImportOptions{})
				time.Sleep(time.Second)
				wantSame(t, "held a second after the public export", node.Holds(item), true)
			})
		})
	}
}
