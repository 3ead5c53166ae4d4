package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// targets are the systems in .goreleaser.yaml. Each one needs slightly different modules.
var targets = []string{"linux_amd64", "linux_arm64", "linux_arm_7", "darwin_amd64", "darwin_arm64", "windows_amd64", "windows_arm64"}

var licenseFile = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice)`)

// licenses returns the licenses of Go and of all modules that are part of the program on any
// target. A module without a license file is an error.
func licenses() ([]byte, error) {
	env, err := goLines(nil, "env", "GOVERSION", "GOROOT")
	if err != nil {
		return nil, err
	}

	modules, err := linkedModules()
	if err != nil {
		return nil, err
	}

	out := bytes.NewBufferString("pinfold contains Go and the following modules. Their source code is at https://pkg.go.dev/MODULE\n")
	for _, line := range slices.Insert(modules, 0, "Go "+env[0]+"\t"+env[1]) {
		module, dir, _ := strings.Cut(line, "\t")
		if strings.HasPrefix(module, "github.com/alexbrainman/goissue34681 ") {
			dir = env[1] // a copy of Go's own code, without a license file
		}
		if err := appendLicenses(out, module, dir); err != nil {
			return nil, err
		}
	}
	return out.Bytes(), nil
}

// linkedModules returns sorted lines of the form "PATH VERSION\tFOLDER".
func linkedModules() ([]string, error) {
	var all []string
	for _, target := range targets {
		system := strings.Split(target, "_")
		lines, err := goLines([]string{"CGO_ENABLED=0", "GOOS=" + system[0], "GOARCH=" + system[1]},
			"list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}{{end}}", ".")
		if err != nil {
			return nil, err
		}
		all = append(all, lines...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func appendLicenses(out *bytes.Buffer, module, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.IsDir() || !licenseFile.MatchString(e.Name()) })
	if len(entries) == 0 {
		return fmt.Errorf("%s has no license file", module)
	}

	for _, e := range entries {
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "\n======== %s: %s\n\n%s", module, e.Name(), text)
	}
	return nil
}

// goLines runs the go command with further environment variables, and returns the lines that it prints.
func goLines(env []string, args ...string) ([]string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run go %s: %w", args[0], err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' }), nil
}
