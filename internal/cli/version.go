package cli

import (
	"fmt"
	"runtime/debug"
	"strings"

	"golang.org/x/mod/module"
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
	return withCommit(Version, info)
}

// withCommit adds the commit to the version of a development build. Go records none for `go run`.
func withCommit(version string, build *debug.BuildInfo) string {
	commit, _ := module.PseudoVersionRev(build.Main.Version) // after `go install MODULE@COMMIT`; otherwise ""
	for _, s := range build.Settings {
		if s.Key == "vcs.revision" {
			commit = s.Value
		}
	}
	if commit == "" || !strings.HasSuffix(version, "-dev") {
		return version
	}
	return fmt.Sprintf("%s+%.8s", version, commit)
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
