package background

import (
	"fmt"
	"hash/crc32"
	"html"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

// serviceConfig defines the service of a directory for all systems. Each of them starts the
// service again after a failure, but not after `pinfold down`.
func serviceConfig(dir datadir.Dir, root bool) *service.Config {
	name := "pinfold"
	home, _ := os.UserHomeDir() // without one, no directory matches
	isUsual := string(dir) == filepath.Join(home, ".pinfold")
	if !isUsual {
		name = fmt.Sprintf("pinfold-%08x", crc32.ChecksumIEEE([]byte(dir)))
	}

	c := &service.Config{
		Name: name, DisplayName: name, Description: "pinfold peer in " + strings.ReplaceAll(string(dir), "%", "%%"), // only systemd reads it
		Arguments: []string{"--dir", string(dir), "service", "run"},
		Option:    service.KeyValue{"UserService": !root},
	}
	if root {
		c.UserName = "root" // systemd sets HOME only if there is a user name, and pinfold needs HOME to find Kubo
	}

	c.Executable, _ = os.Executable() // without it, the installation fails
	c.Option["SystemdScript"] = fmt.Sprintf(systemdUnit, systemdCommand(c))
	c.Option["LaunchdConfig"] = launchdPlist(c, dir)
	return c
}

// systemdUnit replaces the template of kardianos/service v1.3.0, which never starts the service of a user.
const systemdUnit = `[Unit]
Description={{Description}}
StartLimitIntervalSec=0

[Service]
ExecStart=%s
{{if UserName}}User={{UserName}}
{{end}}Restart=on-failure
RestartSec=10

[Install]
WantedBy={{if UserName}}multi-user.target{{else}}default.target{{end}}
`

// escapeSystemd hides what systemd would expand, and the braces of the template.
var escapeSystemd = strings.NewReplacer("%", "%%", "$", "$$", "{", `\x7b`)

// systemdCommand returns the value of ExecStart.
func systemdCommand(c *service.Config) string {
	words := append([]string{c.Executable}, c.Arguments...)
	if strings.ContainsAny(c.Executable, `'"\$`) { // systemd takes these only in arguments
		words = append([]string{"/bin/sh", "-c", `exec "$@"`, "sh"}, words...)
	}
	for i, word := range words {
		words[i] = escapeSystemd.Replace(strconv.Quote(word))
	}
	return strings.Join(words, " ")
}

// launchdPlist replaces the template of kardianos/service v1.3.0, which starts the service again whenever
// it ends.
func launchdPlist(c *service.Config, dir datadir.Dir) string {
	command := plistString(c.Executable)
	for _, argument := range c.Arguments {
		command += plistString(argument)
	}

	account := ""
	if c.UserName != "" {
		account = "\n\t<key>UserName</key>" + plistString(c.UserName)
	}

	return `<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0">
<dict>
	<key>Label</key>` + plistString(c.Name) + account + `
	<key>ProgramArguments</key><array>` + command + `</array>
	<key>RunAtLoad</key><true/>
	<key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>
	<key>StandardErrorPath</key>` + plistString(dir.Path(c.Name+".err.log")) + `
</dict>
</plist>
`
}

// plistString also escapes braces, because kardianos/service v1.3.0 reads the plist as a template.
func plistString(s string) string {
	return "<string>" + strings.ReplaceAll(html.EscapeString(s), "{", "&#123;") + "</string>"
}

// definitionFile returns where the library writes the definition of a service for systemd or launchd.
func definitionFile(name string, root bool) string {
	home, _ := os.UserHomeDir() // without one, the installation fails
	switch {
	case Platform == launchd && root:
		return filepath.Join("/Library/LaunchDaemons", name+".plist")
	case Platform == launchd:
		return filepath.Join(home, "Library/LaunchAgents", name+".plist")
	case root:
		return filepath.Join("/etc/systemd/system", name+".service")
	}
	return filepath.Join(home, ".config/systemd/user", name+".service")
}
