package testnettest

import (
	"crypto/rand"
	"encoding/hex"
)

// NewSecret returns what `openssl rand -hex 32` prints.
func NewSecret() string {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // never fails
	return hex.EncodeToString(secret)
}
