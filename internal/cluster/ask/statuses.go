package ask

import (
	"fmt"
	"math"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// Statuses is a frame with a member's status of some CIDs, at most BatchStatuses.
type Statuses []pinset.Local

const (
	// BatchStatuses is how many statuses fit into a frame, which has at most 1 MiB.
	BatchStatuses = 256

	maxStatuses = 1024 // maximum number of statuses in a received frame
)

// MarshalCBOR encodes the statuses.
func (s Statuses) MarshalCBOR() ([]byte, error) {
	out := make([]local, len(s))
	for i, l := range s {
		out[i] = local{
			CID: l.CID.Bytes(), Direct: l.Mode == pinset.Direct, Status: l.Status.String(), Since: toMillis(l.Since),
			Blocks: l.Progress.Blocks, Bytes: l.Progress.Bytes, Rate: l.Rate, Size: l.Size, Attempts: l.Attempts, Retry: toMillis(l.Retry),
			Error: Clean(l.Error), Temporary: l.Temporary, External: l.External, NoNetwork: l.NoNetwork, Reason: l.Reason.String(),
		}
	}
	return cbor.Marshal(out)
}

// UnmarshalCBOR decodes statuses, and makes their texts safe to print on a terminal.
func (s *Statuses) UnmarshalCBOR(b []byte) error {
	var list []local
	if err := cbor.Unmarshal(b, &list); err != nil {
		return err
	}
	if len(list) > maxStatuses {
		return fmt.Errorf("a frame has %d statuses, which is too many", len(list))
	}

	*s = nil
	for _, l := range list {
		c, err := cid.Cast(l.CID)
		if err != nil {
			return err
		}

		out := pinset.Local{
			CID: c, Since: fromMillis(l.Since), Progress: pinset.Progress{Blocks: l.Blocks, Bytes: l.Bytes}, Rate: l.Rate, Size: l.Size,
			Attempts: min(max(l.Attempts, 0), math.MaxInt32), Retry: fromMillis(l.Retry), Error: Clean(l.Error), Temporary: l.Temporary, External: l.External,
			NoNetwork: l.NoNetwork, Reason: pinset.ReasonNamed(l.Reason),
		}
		if l.Direct {
			out.Mode = pinset.Direct
		}
		if out.Status, err = pinset.ParseStatus(l.Status); err != nil {
			out.Status = pinset.StatusUndefined // newer versions of pinfold have more statuses, which are shown as undefined
		}
		*s = append(*s, out)
	}
	return nil
}

// local is the CBOR form of pinset.Local. Times are in Unix milliseconds.
type local struct {
	CID       []byte `cbor:"c"`
	Direct    bool   `cbor:"d,omitempty"`
	Status    string `cbor:"s"`
	Since     int64  `cbor:"t,omitempty"`
	Blocks    uint64 `cbor:"b,omitempty"`
	Bytes     uint64 `cbor:"y,omitempty"`
	Rate      uint64 `cbor:"v,omitempty"`
	Size      uint64 `cbor:"z,omitempty"`
	Attempts  int    `cbor:"n,omitempty"`
	Retry     int64  `cbor:"r,omitempty"`
	Reason    string `cbor:"q,omitempty"`
	Error     string `cbor:"e,omitempty"`
	Temporary bool   `cbor:"i,omitempty"`
	External  bool   `cbor:"o,omitempty"`
	NoNetwork bool   `cbor:"w,omitempty"`
}

func toMillis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

const maxMillis = 253402300799000 // last second of the year 9999 in milliseconds, because JSON does not support later times

func fromMillis(ms int64) time.Time {
	if ms <= 0 || ms > maxMillis {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
