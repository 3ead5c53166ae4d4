package cli

import (
	"errors"
	"os"
	"time"
)

func setLinkTime(*os.Root, string, time.Time) error { return errors.ErrUnsupported }
