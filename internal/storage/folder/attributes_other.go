//go:build !windows && !darwin

package folder

import "io/fs"

func systemAttributes(fs.FileInfo) attributes { return 0 }
