package pinset

import (
	"context"
	"sync/atomic"

	"github.com/ipfs/go-cid"
)

// ImportedDAG is a DAG that was just stored on the IPFS node, and is not in the pinset yet.
type ImportedDAG struct {
	CID          cid.Cid
	Name         string       // name of its pin on the IPFS node
	Size         uint64       // in bytes, or 0 if unknown
	PlacementKey PlacementKey // placement key that its pin will have, or 0; blocks of an earlier version need no further space
}

// PendingUploads are uploads, one after the other, whose data may get no pin. They end together when
// the caller calls Done. The zero value is ready to use.
type PendingUploads struct {
	ends []func(pinned bool)
	read atomic.Uint64 // in bytes
}

// Add registers the function that ends an upload.
func (p *PendingUploads) Add(end func(pinned bool)) { p.ends = append(p.ends, end) }

// Count records bytes that an upload has sent. Any goroutine may call it.
func (p *PendingUploads) Count(bytes uint64) { p.read.Add(bytes) }

// Done ends the uploads. pinned is the number of bytes that the caller has pinned. If the uploads
// were much larger, they count towards the disk quota until the next garbage collection.
func (p *PendingUploads) Done(pinned uint64) {
	for _, end := range p.ends {
		end(pinned > 0 && p.read.Load() <= pinned+pinned/8+1024) // a CAR file also has a header, and the CID of each block
	}
	p.ends = nil
}

// Uploader describes the caller of an upload to the code that makes room for it.
type Uploader struct {
	Size  uint64           // how many bytes of space the data needs, or 0 if that is not known
	Waits func(why string) // called from any goroutine when the upload waits for space; can be nil
}

type uploaderKey struct{}

// WithUploader returns the context for an upload.
func WithUploader(ctx context.Context, u Uploader) context.Context {
	return context.WithValue(ctx, uploaderKey{}, u)
}

// UploaderOf returns what WithUploader has received, or the zero value.
func UploaderOf(ctx context.Context) Uploader {
	u, _ := ctx.Value(uploaderKey{}).(Uploader)
	return u
}
