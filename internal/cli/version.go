package cli

import (
	"fmt"
	"runtime/debug"
	"strings"

	"golang.org/x/mod/semver"
)

// Version is the version of this program, without its commit. GoReleaser sets it.
var Version = "1.0.0-dev"

// buildVersion returns the version that this program prints and sends.
func buildVersion() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Version
	}
	return withCommit(Version, info.Settings)
}

// withCommit adds the commit to the version of a development build. Go records none for `go run`,
// or outside a clone.
func withCommit(version string, build []debug.BuildSetting) string {
	for _, s := range build {
		if s.Key == "vcs.revision" && strings.HasSuffix(version, "-dev") {
			return fmt.Sprintf("%s+%.8s", version, s.Value)
		}
	}
	return version
}

// versionNote returns a line that says that the command and the running peer are different
// builds, or "". An unknown version or commit is no difference.
func versionNote(command, running string) string {
	a, b := "v"+command, "v"+running
	if !semver.IsValid(a) || !semver.IsValid(b) {
		return ""
	}

	knowsCommits := semver.Build(a) != "" && semver.Build(b) != ""
	if a == b || semver.Compare(a, b) == 0 && !knowsCommits {
		return ""
	}
	return fmt.Sprintf("This command is %s, but pinfold runs as %s.\n", command, running)
}
