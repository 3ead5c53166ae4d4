package progress

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// DownloadTimeout is how long a download waits without any progress, unless the user says otherwise.
const DownloadTimeout = 10 * time.Minute

const (
	maxDownloads = 256             // that a Board remembers
	waitLife     = 3 * time.Second // how long a call of Wait is shown
)

// Download is one command that reads data, with any number of requests. Its reads wait for a holder that is
// lost meanwhile. It is safe for concurrent use, and its methods can be called on nil.
type Download struct {
	ID      string
	Timeout time.Duration
	Began   time.Time

	mu         sync.Mutex
	progressed time.Time
	awaited    string
	waited     time.Time
	gaveUp     map[peer.ID]time.Time
}

// NewDownload returns a download that begins now.
func NewDownload(timeout time.Duration) *Download {
	return &Download{ID: rand.Text(), Timeout: timeout, Began: time.Now(), progressed: time.Now(), gaveUp: map[peer.ID]time.Time{}}
}

// String returns the value of api.DownloadHeader.
func (d *Download) String() string { return d.ID + " " + d.Timeout.String() } // in Go's format

type downloadKey struct{}

// WithDownload returns a context for the reads of a download.
func WithDownload(ctx context.Context, d *Download) context.Context {
	return context.WithValue(ctx, downloadKey{}, d)
}

// DownloadOf returns the download of a context, or nil.
func DownloadOf(ctx context.Context) *Download {
	d, _ := ctx.Value(downloadKey{}).(*Download)
	return d
}

// Progress records that a block has come from elsewhere.
func (d *Download) Progress() {
	if d != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.progressed = time.Now()
	}
}

// Wait records that a read waits for some members, each with the time at which it has last sent bytes. It reports
// whether the read may go on with that. A download waits only once for one absence.
func (d *Download) Wait(heard map[peer.ID]time.Time, names string) (mayGoOn bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waited.Before(d.progressed) { // the time before can have been spent by the client, or behind its own data
		d.progressed = time.Now()
	}
	d.awaited, d.waited = names, time.Now()

	for id, at := range heard {
		if time.Since(d.progressed) >= d.Timeout {
			d.gaveUp[id] = time.Now()
		}
		mayGoOn = mayGoOn || !d.gaveUp[id].After(at)
	}
	return mayGoOn
}

// HasGivenUp reports whether the download has waited in vain for a member since some time.
func (d *Download) HasGivenUp(id peer.ID, since time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.gaveUp[id].After(since)
}

// Download returns the download that a value of api.DownloadHeader names. It begins with its first request.
func (b *Board) Download(header string) (*Download, error) {
	id, text, _ := strings.Cut(header, " ")
	timeout, err := pinset.ParseDuration(text)
	if err != nil || len(id) > 64 {
		return nil, pinset.Invalid("want an ID of at most 64 bytes, a space, and a time such as 10m")
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range b.downloads {
		if d.ID == id {
			return d, nil
		}
	}
	d := NewDownload(timeout)
	d.ID = id
	b.downloads = append(b.downloads[max(0, len(b.downloads)+1-maxDownloads):], d)
	return d, nil
}

// waits returns the downloads that get nothing now.
func (b *Board) waits() (all []pinset.Work) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range b.downloads {
		d.mu.Lock()
		if time.Since(d.waited) < waitLife && time.Since(d.progressed) > time.Second {
			all = append(all, pinset.Work{Kind: pinset.WorkWait, Name: d.ID, Step: "waiting for " + d.awaited})
		}
		d.mu.Unlock()
	}
	return all
}
