package save

import (
	"errors"
	"io/fs"
	"os"
	"time"
)

func setLinkTime(*os.Root, string, time.Time) error { return errors.ErrUnsupported }

func hasOtherNames(fs.FileInfo) bool { return false }

func umask() fs.FileMode { return 0 }
