package dav

import (
	"cmp"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Token returns a token that can read files over WebDAV, and do nothing else.
func Token(name string) api.Token {
	return api.Token{Note: name, Scopes: []string{string(pinset.ScopeDAV)}}
}

// Access contains what people enter in a client of WebDAV.
type Access struct {
	URL      string
	User     string // the server ignores it, but clients ask for one
	Password string

	// The following fields are empty while access for phones is off.
	NetworkURL  string // for other devices
	Fingerprint string // of the certificate at NetworkURL
}

// AccessOf returns the values for a new token. Those that are not known are placeholders.
func AccessOf(t api.MadeToken, phone api.PhoneAccess) Access {
	a := Access{URL: cmp.Or(t.Endpoint, "http://HOST:PORT"+Path) + "/", User: "pinfold", Password: cmp.Or(t.Text, "SECRET")}
	if phone.Address != "" {
		a.NetworkURL = phone.Address + Path + "/"
		a.Fingerprint = phone.Fingerprint
	}
	return a
}

// GNOME returns the address for GNOME Files, which uses the schemes dav and davs.
func (a Access) GNOME() string { return "dav" + strings.TrimPrefix(a.URL, "http") }

// Rclone returns the commands that mount the files. Without pacer_min_sleep, rclone would read
// at most a hundred files in a second. Without the vendor, it ignores dates, and keeps a stale file of the same size.
func (a Access) Rclone() []string {
	return []string{
		"rclone config create pinfold webdav url=" + a.URL + " bearer_token=" + a.Password + " pacer_min_sleep=0 vendor=owncloud",
		"mkdir -p ~/pinfold && rclone mount --read-only pinfold: ~/pinfold",
	}
}

// IsLocal reports whether only programs on the peer's computer can reach URL.
func (a Access) IsLocal() bool {
	return strings.Contains(a.URL, "://127.") || strings.Contains(a.URL, "://[::1]")
}
