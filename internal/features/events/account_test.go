package events

import (
	"errors"
	"os/user"
	"testing"
)

func TestLocalSystemRunsNoCommand(t *testing.T) {
	if checkWindowsAccount(&user.User{Uid: "S-1-5-18"}, nil) == nil {
		t.Error("LocalSystem runs the command")
	}
	if checkWindowsAccount(nil, errors.New("no such account")) == nil {
		t.Error("an unknown account runs the command")
	}
	if err := checkWindowsAccount(&user.User{Uid: "S-1-5-21-1-2-3-1001"}, nil); err != nil {
		t.Errorf("an ordinary user: %v", err)
	}
}
