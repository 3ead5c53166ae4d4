package pinset

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Via is the path vector of a pin that one cluster has taken from the proxy of another: the clusters that
// have passed it on, as hashes separated by spaces. No cluster takes a pin that has come through itself.
// Otherwise, clusters that follow each other would keep a removed pin alive.
type Via string

const (
	viaField = "via" // newer than version 1 of the format, like omittedField
	maxVia   = 512   // in bytes, which is enough for 30 clusters
)

func viaHash(cluster string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(cluster))) }

// Then returns the path with the ID of a further cluster.
func (v Via) Then(cluster string) Via {
	return Via(strings.TrimSpace(string(v) + " " + viaHash(cluster)))
}

// IsLoopFor reports whether the path contains the cluster with the given ID, or is too long to store.
func (v Via) IsLoopFor(cluster string) bool {
	return len(v) > maxVia || slices.Contains(strings.Fields(string(v)), viaHash(cluster))
}

// Via returns the path of a followed node's pin. It is empty if the pin began in this cluster.
func (p Pin) Via() (v Via) {
	raw, exists := p.extra[viaField]
	if !exists || p.Type().Purpose != PurposeSource || cbor.Unmarshal(raw, &v) != nil {
		return ""
	}
	return v
}

// WithVia returns a copy of p with the given path.
func (p Pin) WithVia(v Via) Pin {
	if p.Via() == v {
		return p
	}
	raw, _ := cbor.Marshal(v) // cannot fail for a text
	p.extra = withField(p.extra, viaField, raw)
	return p
}
