package datadir

import (
	"os"
	"time"
)

// startingFile exists while a peer starts. A crash can leave it behind.
const startingFile = "starting"

// startTime is how long a start counts as brief. A peer can wait for other hosts for days.
const startTime = 20 * time.Second

// BeginStart lets commands wait for the peer, until end is called. The directory must be locked.
func (d Dir) BeginStart() (end func()) {
	_ = os.WriteFile(d.Path(startingFile), nil, 0o600) // without it, commands only do not wait
	return func() { _ = os.Remove(d.Path(startingFile)) }
}

// IsStarting reports whether the peer has just begun to start.
func (d Dir) IsStarting() bool {
	info, err := os.Stat(d.Path(startingFile))
	return err == nil && time.Since(info.ModTime()).Abs() < startTime
}
