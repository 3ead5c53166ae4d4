package daemontest

import (
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/health"
)

// Warnings returns the peer's health findings that are more than notes.
func (p *Peer) Warnings(t *testing.T) (out []health.Finding) {
	t.Helper()
	_, all, err := p.Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(f health.Finding) bool { return !f.Severity.AtLeast(health.Warning) })
}

// WarnsOf reports whether one of the Warnings has this code.
func (p *Peer) WarnsOf(t *testing.T, code string) bool {
	return slices.ContainsFunc(p.Warnings(t), func(f health.Finding) bool { return f.Code == code })
}

// Finding returns the peer's health finding with this code, or nil.
func Finding(t *testing.T, p *Peer, code string) *health.Finding {
	t.Helper()
	_, all, err := p.Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if i := slices.IndexFunc(all, func(f health.Finding) bool { return f.Code == code }); i >= 0 {
		return &all[i]
	}
	return nil
}

// WaitsToWarnOf reports whether the peer has a pending problem with this code.
func (p *Peer) WaitsToWarnOf(t *testing.T, code string) bool {
	f := Finding(t, p, code)
	return f != nil && f.State == health.Pending
}
