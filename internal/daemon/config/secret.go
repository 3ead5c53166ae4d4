package config

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

const defaultMemberPort = "9096"

// SharedSecret returns the setting secret of a valid configuration, or nil if it is empty.
func (c Config) SharedSecret() *identity.Secret {
	secret, _ := identity.ParseSecret(c.Secret)
	return secret
}

// KeyFromSeed returns the key that follows from the settings key_seed and name. It returns false if there is no seed.
func (c Config) KeyFromSeed() (identity.Key, bool) {
	seed := c.Seed()
	if seed == nil {
		return identity.Key{}, false
	}
	return seed.HostKey(c.Name), true
}

// Seed returns the setting key_seed, or nil if there is none.
func (c Config) Seed() *identity.Secret {
	seed, err := identity.ParseSecret(c.KeySeed)
	if err != nil {
		return nil
	}
	return seed
}

// ListsHosts reports whether the setting peers has more than localhost, with which friends found a cluster.
func (c Config) ListsHosts() bool {
	return slices.ContainsFunc(c.Hosts(), func(host string) bool { return !strings.HasPrefix(host, "localhost:") })
}

// Hosts returns the setting peers, with a port for each host.
func (c Config) Hosts() (hosts []string) {
	for _, host := range c.Peers {
		if _, _, err := net.SplitHostPort(host); err != nil {
			host = net.JoinHostPort(strings.Trim(host, "[]"), defaultMemberPort)
		}
		hosts = append(hosts, host)
	}
	return hosts
}

func (c Config) validateSecret() error {
	if _, err := identity.ParseSecret(c.Secret); err != nil && c.Secret != "" {
		return pinset.Invalid("secret: %w", err).WithHint("make one with: openssl rand -hex 32")
	}
	if _, err := identity.ParseSecret(c.KeySeed); err != nil && c.KeySeed != "" {
		return pinset.Invalid("key_seed: %w", err).WithHint("make one with: openssl rand -hex 32")
	}
	if c.KeySeed != "" && strings.EqualFold(strings.TrimSpace(c.KeySeed), strings.TrimSpace(c.Secret)) {
		return pinset.Invalid("key_seed is the same as secret, so everybody who may join could act as this computer").
			WithHint("make another one with: openssl rand -hex 32")
	}

	for i, hostPort := range c.Hosts() {
		host, portText, _ := net.SplitHostPort(hostPort) // after an error, both are empty
		port, err := strconv.ParseUint(portText, 10, 16)
		if err != nil || port == 0 || host == "" || strings.ContainsAny(host, "/ ") {
			return pinset.Invalid("peers %q: want HOST or HOST:PORT, with commas between them", c.Peers[i])
		}
	}
	return nil
}
