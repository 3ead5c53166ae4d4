package audit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
)

// FindContradictions returns proofs that a member has signed two versions of a status
// report. The reports must be in order, and forks must come from Store.Forks.
func FindContradictions(chain []copies.Signed, forks []uint64) []Contradiction {
	var out []Contradiction
	for i, l := range chain {
		if slices.Contains(forks, l.Seq) {
			out = append(out, Contradiction{Seq: l.Seq, At: l.At, Detail: fmt.Sprintf("there are two different status reports with number %d", l.Seq)})
		}
		if i > 0 && l.Seq == chain[i-1].Seq+1 && len(l.PrevHash) > 0 && [32]byte(l.PrevHash) != copies.HashOf(chain[i-1].Raw) {
			out = append(out, Contradiction{Seq: l.Seq, At: l.At, Detail: fmt.Sprintf("the member has replaced status report %d after sending it, as can happen if it restores a backup", l.Seq-1)})
		}
	}
	return out
}

// Standing tells whether a member has kept a pin, according to the member's status reports.
type Standing uint8

const (
	Unknown Standing = iota // the member has published no status report since the pin changed
	Missing                 // the member does not hold the pin now, but its reports do not prove that it has lost the pin
	Held
	Lost // the member held the pin before, but no longer does
)

// Verdict says whether and when a member has lost a pin.
type Verdict struct {
	Standing Standing
	Promised time.Time // date of the first status report that lists the pin as held
	Lost     time.Time // date of the latest status report that lists the pin as lost
	Repaired time.Time // date of the status report that shows the latest repair of a lost copy
}

// JudgePin determines whether a member has kept a pin. It needs all status reports since
// the last change of the members, oldest first.
func JudgePin(statusReports []*copies.StatusReport, hash uint64, knewPin func(*copies.StatusReport) bool) Verdict {
	var v Verdict
	for _, s := range statusReports {
		switch {
		case !knewPin(s):
		case !s.Except.Lacks(hash):
			if v.Standing == Lost {
				v.Repaired = s.At
			}
			if v.Promised.IsZero() {
				v.Promised = s.At
			}
			v.Standing = Held
		case v.Standing == Lost:
		case !v.Promised.IsZero() && s.Except.IsKnown():
			v.Standing = Lost
			v.Lost = s.At
		default:
			v.Standing = Missing
		}
	}
	return v
}

// Count adds the verdict on one pin to a member's totals. It ignores repairs before the
// given time.
func Count(m *AuditedPeer, v Verdict, bytes uint64, from time.Time) {
	m.Assigned++
	if !v.Promised.IsZero() {
		m.Promised++
	}

	switch v.Standing {
	case Held:
		m.Held++
		m.Bytes += bytes
		if !v.Repaired.IsZero() && !v.Repaired.Before(from) {
			m.Repaired++
		}
	case Lost:
		m.Lost++
	case Missing:
		m.Missing++
	case Unknown:
		m.Unreported++
	}
}

// RandomLink returns a random link of a block, or cid.Undef if the block has no links.
func RandomLink(c cid.Cid, data []byte) cid.Cid {
	if c.Type() != cid.DagProtobuf {
		return cid.Undef
	}
	nd, err := dagblock.Protobuf(data)
	if err != nil || len(nd.Links()) == 0 {
		return cid.Undef
	}
	return nd.Links()[rand.IntN(len(nd.Links()))].Cid
}
