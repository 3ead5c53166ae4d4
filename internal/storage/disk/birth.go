package disk

// Birth is what stays the same when a file or folder moves on its disk. An inode alone is given to the next new file.
// It is zero if the file cannot be found, or its file system does not say when it was made.
type Birth struct {
	Time  int64  `json:"time"`            // in Unix nanoseconds
	Inode uint64 `json:"inode,omitempty"` // 0 on Windows
}
