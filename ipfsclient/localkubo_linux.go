package ipfsclient

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// A path that Kubo reports proves nothing, because a Kubo in a container or behind a tunnel can
// have the same path as one here. So the kernel is asked which process listens on the port of the
// API, and which repository that process has open.

// localKubo is a process on this computer that answers at the address of the API.
type localKubo struct {
	process  string // its folder in /proc
	repo     string // folder of its repository
	blocks   string // result of blockFolderOf
	lock     string // path of its descriptor for the lock of the repository
	listener string // path of its descriptor for the API, such as /proc/12/fd/7
	socket   string // target of that path, such as socket:[3456]
}

// kuboFinder remembers the result of findLocalKubo. The zero value is ready to use, and safe for
// concurrent use.
type kuboFinder struct {
	mu         sync.Mutex
	kubo       *localKubo // nil if none was found
	nextSearch time.Time
}

// find returns the Kubo at a URL, or nil. The pointer stays the same for as long as that process answers.
func (f *kuboFinder) find(baseURL string) *localKubo {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.kubo != nil && f.kubo.isUnchanged() {
		return f.kubo
	}

	f.kubo = nil
	if start := time.Now(); !start.Before(f.nextSearch) {
		if f.kubo = findLocalKubo(baseURL); f.kubo == nil {
			f.nextSearch = time.Now().Add(100 * time.Since(start)) // searches in vain take at most 1% of the time
		}
	}
	return f.kubo
}

func (f *kuboFinder) blockFolder(baseURL string) string {
	if k := f.find(baseURL); k != nil {
		return k.blocks
	}
	return ""
}

// findLocalKubo returns the Kubo at a URL, or nil unless it is certain that Kubo stores its blocks
// in the folder that the result names. It cannot see the processes of other users.
func findLocalKubo(baseURL string) *localKubo {
	socket := listeningSocket(baseURL)
	if socket == "" {
		return nil
	}

	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		k := kuboIn(process, socket)
		if k != nil && k.hasAPI(baseURL) && seesSameFiles(process, k.repo, k.blocks) {
			return k
		}
	}
	return nil
}

// listeningSocket returns the name of the only socket that listens on the port of a URL with a
// loopback address, or "".
func listeningSocket(baseURL string) string {
	u, err := url.Parse(baseURL)
	if err != nil {
		return ""
	}
	addr, err := netip.ParseAddrPort(u.Host)
	if err != nil || !addr.Addr().Is4() || !addr.Addr().IsLoopback() {
		return ""
	}
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return ""
	}

	const local, state, inode = 1, 3, 9 // columns of the table
	const listening = "0A"
	port := fmt.Sprintf(":%04X", addr.Port())
	var sockets []string
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) > inode && f[state] == listening && strings.HasSuffix(f[local], port) {
			sockets = append(sockets, "socket:["+f[inode]+"]")
		}
	}

	if len(sockets) != 1 {
		return ""
	}
	return sockets[0]
}

// kuboIn returns nil unless a process has a socket open, and the lock of exactly one repository.
func kuboIn(process, socket string) *localKubo {
	descriptors, _ := filepath.Glob(process + "/fd/*")
	var listener, lock string
	var repos []string
	for _, fd := range descriptors {
		target, _ := os.Readlink(fd)
		if target == socket {
			listener = fd
		} else if filepath.Base(target) == "repo.lock" {
			lock = fd
			repos = append(repos, filepath.Dir(target))
		}
	}

	if listener == "" || len(repos) != 1 {
		return nil
	}
	return &localKubo{process: process, repo: repos[0], blocks: blockFolderOf(repos[0]), lock: lock, listener: listener, socket: socket}
}

// seesSameFiles reports whether each path leads a process to the same file as this one. The two can
// have different mount namespaces, as under systemd with ProtectSystem.
func seesSameFiles(process string, paths ...string) bool {
	for _, path := range paths {
		target, err := filepath.EvalSymlinks(path) // below /proc, a symlink would lead back to this process's root
		if err != nil || !filepath.IsAbs(target) || !isSameFile(filepath.Join(process, "root", target), target) {
			return false
		}
	}
	return true
}

// hasAPI reports whether a URL is that of Kubo's own API. Kubo can also forward ports to other nodes.
func (k *localKubo) hasAPI(baseURL string) bool {
	at, err := parseAPI(k.read("api"))
	return err == nil && at.baseURL == baseURL
}

// hasUsualLayout reports whether the repository has Kubo's default datastores and no filestore,
// whose data can be on any disk. Only then are all its data in the result of folders.
func (k *localKubo) hasUsualLayout() bool {
	var config struct {
		Experimental struct{ FilestoreEnabled bool }
	}
	if json.Unmarshal([]byte(k.read("config")), &config) != nil || config.Experimental.FilestoreEnabled {
		return false
	}

	usual := []mount{{"/blocks", "blocks", "flatfs"}, {"/", "datastore", "levelds"}}
	return slices.Equal(mountsOf(k.repo), usual) && seesSameFiles(k.process, k.folders()...)
}

// read returns the text of a file in the repository, or "" after an error.
func (k *localKubo) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(k.repo, name))
	return strings.TrimSpace(string(text))
}

// folders returns the folders with Kubo's blocks and with its pins. Each can be a symlink or a mount
// point. The folders below "blocks" cannot be on other disks, because Kubo renames files into them.
func (k *localKubo) folders() []string {
	return []string{k.blocks, filepath.Join(k.repo, "datastore")}
}

// isUnchanged reports whether the same process still answers at the address of the API, and
// whether the path of the repository still leads to the one that it has open.
func (k *localKubo) isUnchanged() bool {
	target, err := os.Readlink(k.listener)
	return err == nil && target == k.socket && isSameFile(k.lock, filepath.Join(k.repo, "repo.lock"))
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}
