package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/storage/folder"
)

// The shells of Windows leave ~ and wildcards to the program.

// expandHome replaces a ~ that is the first folder of an argument, or of the value after --flag=.
func expandHome(system string, args []string) []string {
	home, err := os.UserHomeDir()
	if system != "windows" || err != nil {
		return args
	}

	pattern := regexp.MustCompile(`^(-[\w-]+=)?~([/\\].*)?$`)
	args = slices.Clone(args)
	for i, arg := range args {
		if parts := pattern.FindStringSubmatch(arg); parts != nil {
			args[i] = parts[1] + home + parts[2]
		}
	}
	return args
}

// expandWildcards replaces paths that contain * or ? by their matches. One without a match stays.
func expandWildcards(system string, paths []string, withHidden bool) (out []string) {
	if system != "windows" {
		return paths
	}
	for _, path := range paths {
		found := glob(path, withHidden)
		if len(found) == 0 {
			found = []string{path}
		}
		out = append(out, found...)
	}
	return out
}

// glob is like filepath.Glob, but ignores case, and takes [ literally. Wildcards skip hidden entries.
func glob(path string, withHidden bool) (found []string) {
	if !strings.ContainsAny(path[len(filepath.VolumeName(path)):], "*?") {
		return []string{path}
	}

	path = filepath.Clean(path)
	pattern := strings.ReplaceAll(strings.ToLower(filepath.Base(path)), "[", "[[]")
	takesHidden := withHidden || pattern[0] == '.' || !strings.ContainsAny(pattern, "*?")
	for _, dir := range glob(filepath.Dir(path), withHidden) {
		entries, _ := os.ReadDir(dir) // as in a shell, what cannot be listed has no matches
		for _, e := range entries {
			matches, _ := filepath.Match(pattern, strings.ToLower(e.Name())) // every pattern is valid
			if matches && (takesHidden || !folder.IsHidden(e)) {
				found = append(found, filepath.Join(dir, e.Name()))
			}
		}
	}
	return found
}
