package audit

import (
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// ReportFormat is the value of SignedReceipt.Format for a report.
const ReportFormat = "pinfold-report/1"

// versionsFormat is that of a report that marks older versions and further rows. It has the same signed content, and other claims.
const versionsFormat = "pinfold-report/2"

// Report is the part of a report's claims that a plain receipt lacks.
type Report struct {
	Fingerprint string         `json:"fingerprint"` // SHA-256 of the signed content, in hex; it tells whether a printout belongs to a file
	MayLose     int            `json:"may_lose"`    // number of members, whichever they are, after whose loss all items can still be read
	Unproven    int            `json:"unproven"`    // number of items without a copy that counts; if there are any, may_lose is 0
	Members     []ReportMember `json:"members,omitempty"`
	Items       []ReportItem   `json:"items,omitempty"`
	Damage      []ReportDamage `json:"damage,omitempty"` // the oldest first
}

// MemberStanding says whether a member's copies count in a report.
type MemberStanding string

// The standings of members.
const (
	Counted MemberStanding = "counted"
	Guest   MemberStanding = "guest"     // no admin has confirmed the member
	Silent  MemberStanding = "no-answer" // only the issuer says what the member holds, from its last status report
	Stale   MemberStanding = "stale"     // the date of its signature differs from that of the report by more than a day
)

// Share is the data that one member holds, of one item or of all.
type Share struct {
	Peer     peer.ID        `json:"peer"`
	Name     string         `json:"name"`
	Standing MemberStanding `json:"standing"`           // counted, or why its copies do not count: guest, no-answer or stale
	Copies   int            `json:"copies"`             // number of whole copies and parts
	Bytes    uint64         `json:"bytes"`              // their size
	Since    time.Time      `json:"since,omitzero"`     // time since which it has held all of them
	LastRead time.Time      `json:"last_read,omitzero"` // time since which it has read all of them; missing if it never has, or has not answered
}

// ReportMember is a member, with all that it holds of the items in a report.
type ReportMember struct {
	Share
	Signed     time.Time `json:"signed,omitzero"`        // when it signed its inventory; if it has not answered, its last status report
	SameNodeAs string    `json:"same_node_as,omitempty"` // name of a member that uses the same IPFS node; their copies count as one
}

// ReportItem is one pin in a report.
type ReportItem struct {
	CID     string      `json:"cid"`
	Name    string      `json:"name,omitempty"`
	Owner   string      `json:"owner,omitempty"`
	Added   time.Time   `json:"added,omitzero"`
	Older   bool        `json:"older,omitempty"`   // whether the report has a newer version of the item
	Further bool        `json:"further,omitempty"` // whether the report has an earlier row of the same list
	Direct  bool        `json:"direct,omitempty"`  // whether only the root block is pinned
	Size    uint64      `json:"size"`              // 0 if not known
	Split   bool        `json:"split,omitempty"`
	Parts   int         `json:"parts,omitempty"` // number of parts of a split pin; 0 if some are not known
	Raid    pinset.Raid `json:"raid,omitempty"`
	Copies  int         `json:"copies"`   // number of IPFS nodes that must be lost before it cannot be read
	Needed  int         `json:"needed"`   // its minimum of copies
	MayLose int         `json:"may_lose"` // copies minus one, but at least 0
	Holders []Share     `json:"holders,omitempty"`
}

// ReportDamage is a member's signed word that its copy has lost blocks.
type ReportDamage struct {
	Peer     peer.ID   `json:"peer"`
	Name     string    `json:"name"`
	CID      string    `json:"cid"`            // of the first item that contains the copy
	Item     string    `json:"item,omitempty"` // name of that item
	Part     string    `json:"part,omitempty"` // CID of the part, if the item is split
	Found    time.Time `json:"found"`
	Repaired time.Time `json:"repaired,omitzero"` // missing if the copy has not been repaired
}

// The page of a report contains the following texts, so they are part of its format.

// FormatTime prints a time of a report. It is the same in all time zones.
func FormatTime(t time.Time) string {
	if t.IsZero() {
		return "not known"
	}
	return t.UTC().Format("2006-01-02 15:04 UTC")
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Count returns the number of items. All versions of one count once.
func (r *Report) Count() int {
	return len(slices.DeleteFunc(slices.Clone(r.Items), func(it ReportItem) bool { return it.Older || it.Further }))
}

func (r *Report) olderVersions() int {
	return len(slices.DeleteFunc(slices.Clone(r.Items), func(it ReportItem) bool { return !it.Older }))
}

// VersionsNote explains the sizes if the report has older versions. Otherwise it is "".
func (r *Report) VersionsNote() string {
	if r.olderVersions() == 0 {
		return ""
	}
	return fmt.Sprintf("The members' sizes are those of the newest versions, without the changes in %s.", plural(r.olderVersions(), "older version"))
}

// Holds returns the bytes of a member's copies. Versions share an unknown part of theirs, so only the newest ones count.
func (r *Report) Holds(m ReportMember) (bytes uint64) {
	if r.olderVersions() == 0 {
		return m.Bytes
	}
	for _, it := range r.Items {
		for _, h := range it.Holders {
			if h.Peer == m.Peer && !it.Older {
				bytes += h.Bytes
			}
		}
	}
	return min(bytes, m.Bytes) // two items can have the same data
}

// Verdict says in one sentence how many members may be lost.
func (r *Report) Verdict() string {
	switch {
	case len(r.Items) == 0:
		return "The cluster has no items."
	case r.Unproven > 0 && r.Count() < len(r.Items):
		return fmt.Sprintf("For %d of the %d entries below, this report proves no complete copy.", r.Unproven, len(r.Items))
	case r.Unproven > 0:
		return fmt.Sprintf("For %d of %s, this report proves no complete copy.", r.Unproven, plural(len(r.Items), "item"))
	case r.MayLose == 0:
		return "All data is there, but no member may be lost."
	}
	return fmt.Sprintf("All data is there, and any %s may be lost.", plural(r.MayLose, "member"))
}

// Verdict says how many members may be lost.
func (it ReportItem) Verdict() string {
	if it.Copies == 0 {
		return "no complete copy is proven"
	}
	text := plural(it.MayLose, "member") + " may be lost"
	if it.Copies < it.Needed {
		text += fmt.Sprintf(", but its settings ask for %d", it.Needed-1)
	}
	return text
}

// Form gives the size of an item, and says how it is kept.
func (it ReportItem) Form() string {
	size := pinset.FormatSize(it.Size)
	if it.Size == 0 {
		size = "size not known"
	}

	switch {
	case it.Direct:
		return "only its first block is kept"
	case !it.Split:
		return size + ", kept whole"
	case it.Parts == 0:
		return size + ", in parts that are unfinished or not known"
	case it.Raid != 0:
		return fmt.Sprintf("%s, in %s with the erasure code %s", size, plural(it.Parts, "part"), it.Raid)
	}
	return fmt.Sprintf("%s, in %s", size, plural(it.Parts, "part"))
}

// Reading says when the member last read all of its share.
func (s Share) Reading() string {
	switch {
	case s.Standing == Silent:
		return "not known"
	case s.Copies == 0:
		return "-"
	case s.LastRead.IsZero():
		return "never"
	}
	return FormatTime(s.LastRead)
}

// Remark says why the member's copies do not count, or returns "".
func (s Share) Remark() string {
	switch s.Standing {
	case Guest:
		return "not counted: a guest"
	case Silent:
		return "not counted: no answer"
	case Stale:
		return "not counted: signed on another day"
	}
	return ""
}

// Remark says why the member's copies do not count fully, or returns "".
func (m ReportMember) Remark() string {
	if m.Standing == Counted && m.SameNodeAs != "" {
		return "same IPFS node as " + m.SameNodeAs + ", so they count as one"
	}
	return m.Share.Remark()
}

// Subject names the data that was damaged.
func (d ReportDamage) Subject() string {
	name := d.Item
	if name == "" {
		name = d.CID
	}
	if d.Part != "" {
		return "a part of " + name
	}
	return name
}

// Outcome says when the copy was repaired.
func (d ReportDamage) Outcome() string {
	if d.Repaired.IsZero() {
		return "not repaired"
	}
	return FormatTime(d.Repaired)
}
