package account

import (
	"sync"
	"time"
)

// demandTime is how long excess replicas do not take the space that was freed for an upload.
const demandTime = 10 * time.Minute

// Demand is the space that more important data waits for. Excess replicas must leave it free. The zero
// value is ready to use, and safe for concurrent use.
type Demand struct {
	mu        sync.Mutex
	fetches   uint64 // bytes that refused fetches need, as far as excess replicas can provide them
	upload    uint64 // bytes that the last upload has asked for
	uploadAt  time.Time
	hasFailed bool   // whether that upload has ended without a pin
	isNew     bool   // TakeUpload has not returned upload yet
	retry     uint64 // bytes that a refused upload has asked for, until the next upload begins
}

// Bytes returns the whole demand.
func (d *Demand) Bytes() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fetches + d.recentUpload()
}

// UploadBytes returns the part of the demand that is for an upload, unless that has failed. Even required
// copies give way to it.
func (d *Demand) UploadBytes() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hasFailed {
		return 0
	}
	return d.recentUpload()
}

func (d *Demand) recentUpload() uint64 {
	if time.Since(d.uploadAt) > demandTime {
		return 0
	}
	return d.upload
}

// ForFetches sets the bytes that refused fetches need.
func (d *Demand) ForFetches(bytes uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fetches = bytes
}

// ForUpload sets the bytes that the next upload needs.
func (d *Demand) ForUpload(bytes uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.upload = bytes
	d.uploadAt = time.Now()
	d.isNew = true
	d.hasFailed = false
}

// UploadFailed records that the upload has ended without a pin. UploadBytes then returns 0.
func (d *Demand) UploadFailed() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hasFailed = true
}

// TakeUpload returns the bytes of the last ForUpload, and whether they were set since the last call.
func (d *Demand) TakeUpload() (bytes uint64, isNew bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isNew, d.isNew = d.isNew, false
	return d.upload, isNew
}

// ForRetry is ForUpload for an upload that was refused. If the next upload begins before
// that space is free, it waits for it.
func (d *Demand) ForRetry(bytes uint64) {
	d.ForUpload(bytes)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.retry = bytes
}

// TakeRetry returns the bytes of a recent ForRetry once, and otherwise 0.
func (d *Demand) TakeRetry() (bytes uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	bytes, d.retry = d.retry, 0
	if time.Since(d.uploadAt) > demandTime {
		return 0
	}
	return bytes
}
