package pinset

import "strings"

// Scope is a permission of an API token.
type Scope string

const (
	ScopeRead  Scope = "read"  // list pins, see their status, read data
	ScopePin   Scope = "pin"   // pin, unpin, recover
	ScopeAdd   Scope = "add"   // add files and directories
	ScopeFiles Scope = "files" // use the IPFS node's mutable file system (MFS)
	ScopeGC    Scope = "gc"    // collect garbage on the IPFS node
	ScopePSA   Scope = "psa"   // use the Pinning Service API, and nothing else
	ScopeDAV   Scope = "dav"   // read files over WebDAV, and nothing else
	ScopeAdmin Scope = "admin" // everything, including members and policy
)

// ParseScope returns the permission with the given name, such as "read".
func ParseScope(name string) (Scope, error) {
	all := []string{string(ScopeRead), string(ScopePin), string(ScopeAdd), string(ScopeFiles), string(ScopeGC), string(ScopeAdmin), string(ScopePSA), string(ScopeDAV)}
	for _, s := range all {
		if s == name {
			return Scope(s), nil
		}
	}
	return "", Invalid("scope %q: want one of %s", name, strings.Join(all, ", ")).Suggest(name, all)
}
