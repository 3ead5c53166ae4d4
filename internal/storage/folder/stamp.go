package folder

import (
	"io/fs"
	"time"
)

// Stamp changes whenever the content of a file does. It has the fields that restic compares.
type Stamp struct {
	Size     int64
	Mode     fs.FileMode
	Modified int64  // mtime in Unix nanoseconds
	Changed  int64  // ctime in Unix nanoseconds; 0 if the system has none
	Inode    uint64 // 0 if the system has none
}

func stampOf(info fs.FileInfo) Stamp {
	if f, ok := info.(*fileInfo); ok {
		return f.stamp
	}

	s := Stamp{Size: info.Size(), Mode: ModeOf(info), Modified: info.ModTime().UnixNano()}
	s.Changed, s.Inode = changeOf(info)
	return s
}

// trusted returns a stamp without the fields that the options ignore.
func (o Options) trusted(s Stamp) Stamp {
	if o.IgnoreInode {
		s.Inode = 0
	}
	if o.ignoresCtime() {
		s.Changed = 0
	}
	return s
}

func (o Options) ignoresCtime() bool { return o.IgnoreCtime || o.IgnoreInode }

// HasSameContent reports whether two stamps of a file stand for the same content. If the options
// ignore the ctime, their modes can differ.
func (t *Tree) HasSameContent(before, now Stamp) bool {
	if t.opts.ignoresCtime() {
		before.Mode = now.Mode
	}
	return t.opts.trusted(before) == t.opts.trusted(now)
}

// isRecent reports whether a write at the given time could have left the stamp as it is.
func (s Stamp) isRecent(now time.Time) bool {
	for _, nanos := range []int64{s.Modified, s.Changed} {
		at := time.Unix(0, nanos)
		precision := 20 * time.Millisecond // of the kernel's clock, and of exFAT
		if at.Nanosecond() == 0 {
			precision = 2 * time.Second // of FAT
		}
		if now.Sub(at).Abs() <= precision {
			return true
		}
	}
	return false
}
