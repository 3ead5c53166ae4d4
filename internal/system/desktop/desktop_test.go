package desktop

import (
	"errors"
	"testing"
)

func TestTestsHaveNoDesktop(t *testing.T) {
	if err := (Session{}).Check(t.Context()); !errors.Is(err, errInTest) {
		t.Errorf("Check() = %v, want %v", err, errInTest)
	}
}
