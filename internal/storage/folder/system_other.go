//go:build !linux && !darwin

package folder

import (
	"io/fs"
	"os"
)

func changeOf(fs.FileInfo) (ctime int64, inode uint64) { return 0, 0 }

func extentsOf(_ *os.File, size int64) []extent { return []extent{{0, size}} }

func deviceOf(fs.FileInfo) uint64 { return 0 }

func hasOtherNames(fs.FileInfo) bool { return false }
