package api

import (
	"cmp"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// PinningToken returns a token for the Pinning Service API, whose pins belong to the owner name. quota
// is in bytes, and 0 means no limit.
func PinningToken(name string, quota uint64) Token {
	return Token{Note: name, Owner: name, Scopes: []string{string(pinset.ScopePSA)}, Quota: quota}
}

// PinningService contains the values that a client of the Pinning Service API needs.
type PinningService struct{ Nickname, Endpoint, Secret string }

// PinningService returns the values for the client of a new token with the scope psa. Those that are
// not known are placeholders.
func (t MadeToken) PinningService() PinningService {
	return PinningService{"pinfold", cmp.Or(t.Endpoint, "http://HOST:PORT/psa"), cmp.Or(t.Text, "SECRET")}
}

// Command returns the command that adds the service to Kubo.
func (p PinningService) Command() string {
	return pinset.DoOtherProgram.With("ipfs", "pin", "remote", "service", "add", p.Nickname, p.Endpoint, p.Secret).String()
}

// IsLocal reports whether only programs on the peer's computer can reach the endpoint.
func (p PinningService) IsLocal() bool {
	return strings.Contains(p.Endpoint, "://127.") || strings.Contains(p.Endpoint, "://[::1]")
}
