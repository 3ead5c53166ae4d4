// Package background starts and stops pinfold outside a terminal: as a service of systemd or launchd,
// as a login item of Windows, or as a detached process.
//
// A directory has at most one Service. If FindService returns one, pinfold starts only through it.
// Package cli has the commands, and prints their results.
package background
