package daemon

import (
	"crypto/sha256"
	"crypto/subtle"
	"unicode/utf8"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

const (
	passwordVariable = "PINFOLD_API_PASSWORD"
	minPassword      = 24 // characters; nothing limits how often a client can guess
)

// passwordGrant is what the password allows. Every pod and script has it, so that is never an admin's work.
var passwordGrant = httpserver.Grant{User: "the API password", Scopes: []pinset.Scope{pinset.ScopeRead, pinset.ScopePin, pinset.ScopeAdd, pinset.ScopeGC}}

// apiPassword is the hash of a token that comes from the environment, and is never stored. It is nil if there is none.
type apiPassword []byte

// readPassword returns the password of the peer in a directory. Like all variables, it does not apply to further clusters.
func readPassword(dir datadir.Dir) (apiPassword, error) {
	text := config.Getenv(passwordVariable)
	if text == "" || dir != dir.Home() {
		return nil, nil
	}
	if utf8.RuneCountInString(text) < minPassword {
		return nil, pinset.Invalid("%s needs at least %d characters", passwordVariable, minPassword).WithHint("make one with: openssl rand -hex 16")
	}

	hash := sha256.Sum256([]byte(text))
	return hash[:], nil
}

func (p apiPassword) matches(text string) bool {
	hash := sha256.Sum256([]byte(text))
	return subtle.ConstantTimeCompare(p, hash[:]) == 1
}
