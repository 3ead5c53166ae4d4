package wait_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
)

func TestCopyOfSilentInputEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		silent, typist := io.Pipe()

		var got strings.Builder
		n, err := io.Copy(&got, wait.Reader(ctx, io.MultiReader(strings.NewReader("early"), silent)))
		if n != 5 || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("copied %d bytes: %v", n, err)
		}

		_, _ = io.WriteString(typist, "late")
		_ = typist.Close()
		synctest.Wait()
		if got.String() != "early" {
			t.Errorf("the copy has %q", got.String())
		}
	})
}
