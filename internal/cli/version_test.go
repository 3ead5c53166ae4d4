package cli

import (
	"runtime/debug"
	"strings"
	"testing"
)

func TestOnlyADevelopmentBuildNamesItsCommit(t *testing.T) {
	build := &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: "9bdfa5e8801064629ace4ca2928b58416ebe668b"}}}
	for version, want := range map[string]string{"1.0.0-dev": "1.0.0-dev+9bdfa5e8", "1.0.0": "1.0.0", "1.1.0-rc.1": "1.1.0-rc.1"} {
		if got := withCommit(version, build); got != want {
			t.Errorf("withCommit(%s) = %s, want %s", version, got, want)
		}
	}
	for installed, want := range map[string]string{"(devel)": "1.0.0-dev", "v0.0.0-20270101120000-9bdfa5e88010": "1.0.0-dev+9bdfa5e8"} {
		if got := withCommit("1.0.0-dev", &debug.BuildInfo{Main: debug.Module{Version: installed}}); got != want {
			t.Errorf("the module's version is %s: got %s, want %s", installed, got, want)
		}
	}
}

func TestStatusSaysWhenThePeerIsAnotherBuild(t *testing.T) {
	for _, c := range []struct {
		command, running string
		differs          bool
	}{
		{"1.0.0-dev+00000001", "1.0.0-dev+00000002", true},
		{"1.0.0-dev+00000001", "1.0.0-dev+00000001", false},
		{"1.0.0-dev+00000001", "1.0.0-dev", false},
		{"1.0.0-dev", "1.0.0-dev+00000001", false},
		{"1.0.0", "1.0.0-dev", true},
		{"1.1.0", "1.0.0", true},
		{"1.0.0", "devel", false},
		{"1.0.0", "", false},
	} {
		s := screen{version: c.command}
		s.self.Version = c.running
		s.self.State = "left"
		if got := s.String(); strings.Contains(got, "This command is "+c.command) != c.differs {
			t.Errorf("command %s, peer %q: want a note: %t, got:\n%s", c.command, c.running, c.differs, got)
		}
	}
}
