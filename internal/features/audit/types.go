package audit

import (
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Audit shows whether members still hold the pins that they once reported as held.
type Audit struct {
	From    time.Time     `json:"from"`
	At      time.Time     `json:"at"`
	Pins    uint64        `json:"pins"`   // number of items; all versions of one count once
	Broken  int           `json:"broken"` // number of members that have lost pins, failed a challenge, or signed contradictory reports
	Members []AuditedPeer `json:"members"`
	Lost    []LostPromise `json:"lost"` // pins that members once reported as held, but no longer hold; a long list is cut off
	Tests   []Challenge   `json:"challenges"`
}

// AuditedPeer is the audit of one member. A CID that two owners have pinned counts twice.
// Each part of a split pin counts as a pin.
type AuditedPeer struct {
	Peer            peer.ID         `json:"peer"`
	Name            string          `json:"name"`
	Online          bool            `json:"online"`           // whether the member reported recently
	LastReport      time.Time       `json:"last_report"`      // time of the member's latest report, zero if there is none
	Reports         int             `json:"reports"`          // number of the member's reports that this peer has kept
	Since           time.Time       `json:"since"`            // time of the oldest report that this peer has kept
	Assigned        uint64          `json:"assigned"`         // number of pins that are assigned to the member now
	Promised        uint64          `json:"promised"`         // number of assigned pins that the member has ever reported as held
	Held            uint64          `json:"held"`             // number of assigned pins that the member reports as held now
	Bytes           uint64          `json:"bytes"`            // size of the held pins in bytes, without pins of unknown size
	Lost            uint64          `json:"lost"`             // number of pins that the member had reported as held and no longer holds
	Repaired        uint64          `json:"repaired"`         // number of pins that the member had lost and now holds again
	Missing         uint64          `json:"missing"`          // number of assigned pins that the member has never held
	Unreported      uint64          `json:"unreported"`       // number of assigned pins that are newer than the member's latest report
	Refused         uint64          `json:"refused"`          // number of missing pins that the member refuses, for example for lack of space
	IncompleteSince time.Time       `json:"incomplete_since"` // time since which the member has reported missing pins; zero if it holds all its assigned pins
	Failed          int             `json:"failed"`           // number of challenges that the member has failed; a challenge asks it for random blocks of a pin
	Contradictions  []Contradiction `json:"contradictions"`
}

// Broken reports whether the member lost pins, failed a challenge, or signed contradictory reports.
func (p *AuditedPeer) Broken() bool {
	return p.Lost > 0 || p.Failed > 0 || len(p.Contradictions) > 0
}

// Contradiction proves that a member has signed two different reports with the same
// number, for example after its user has restored an old copy of pinfold's directory.
type Contradiction struct {
	Seq    uint64    `json:"seq"`
	At     time.Time `json:"at"`
	Detail string    `json:"detail"`
}

// LostPromise is a pin that a member had reported as held and no longer holds.
type LostPromise struct {
	CID      string    `json:"cid"`
	Pin      string    `json:"pin,omitempty"` // name of the pin
	Owner    string    `json:"owner,omitempty"`
	Peer     peer.ID   `json:"peer"`
	Name     string    `json:"name"`
	Promised time.Time `json:"promised"`
	Lost     time.Time `json:"lost"`
	Parts    int       `json:"parts,omitempty"` // if the pin is split, the number of its parts that the member has lost
}

// Challenge is a test in which a member must send random blocks of a pin.
type Challenge struct {
	CID          string  `json:"cid"`
	Peer         peer.ID `json:"peer"`
	Name         string  `json:"name"`
	PartOf       string  `json:"part_of,omitempty"` // if the CID is a part, the name or the CID of its split pin
	Blocks       int     `json:"blocks"`            // number of blocks that the member was asked for
	Met          bool    `json:"met"`
	Inconclusive bool    `json:"inconclusive,omitempty"` // whether the challenge has no result, for example because the member did not answer
	Error        string  `json:"error,omitempty"`
}

// SignedReceipt is a document that proves which members hold a CID. It can be checked
// offline. Claims repeats the signed content in readable form, and must not differ from
// it. A report is a receipt whose claims have the field report.
type SignedReceipt struct {
	Format string        `json:"format"` // pinfold-receipt/1, or pinfold-report/1 or /2 for a report
	Claims ReceiptClaims `json:"claims"`
	Signed []byte        `json:"signed"` // signed content in base64, as described in docs/protocol.md
}

// Kind returns "receipt" or "report".
func (doc SignedReceipt) Kind() string {
	if doc.Format == ReportFormat || doc.Format == versionsFormat {
		return "report"
	}
	return "receipt"
}

// ChangedFault returns the fault of a document that shows something else than what is signed.
func (doc SignedReceipt) ChangedFault() string {
	return "somebody has changed the " + doc.Kind() + " after it was signed"
}

// MaxJSONBytes returns the size up to which the REST API accepts a document.
func (SignedReceipt) MaxJSONBytes() int64 { return 64 << 20 }

// ReceiptFormat is the value of SignedReceipt.Format for a plain receipt.
const ReceiptFormat = "pinfold-receipt/1"

// ReceiptClaims is the content of a receipt in readable form.
type ReceiptClaims struct {
	CID        string       `json:"cid,omitempty"` // missing in a report on the whole cluster
	Cluster    string       `json:"cluster"`       // ID of the cluster
	Name       string       `json:"name"`          // name of the cluster
	At         time.Time    `json:"at"`            // time at which the receipt was issued, by the clock of the peer that issued it
	Issuer     peer.ID      `json:"issuer"`
	IssuerName string       `json:"issuer_name"`
	Membership string       `json:"membership"` // digest of the cluster's member list, in hex
	Members    int          `json:"members"`
	Needed     int          `json:"needed"`            // minimum number of copies that the CID needs
	Pins       []ReceiptPin `json:"pins,omitempty"`    // pins of the CID, one for each owner, sorted by key
	Holders    []Holder     `json:"holders,omitempty"` // for a split pin, each has only some of its parts
	Report     *Report      `json:"report,omitempty"`
}

// ReceiptPin is one owner's pin in a receipt. Author and Seq identify its last change.
type ReceiptPin struct {
	Owner  string  `json:"owner,omitempty"`
	Name   string  `json:"name,omitempty"`
	Mode   string  `json:"mode"` // recursive or direct
	Author peer.ID `json:"author"`
	Seq    uint64  `json:"seq"`
}

// Holder is a member that holds the CID, according to a report that it has signed.
type Holder struct {
	Peer         peer.ID   `json:"peer"`
	Name         string    `json:"name"`
	Since        time.Time `json:"since"`       // date of the member's first report that it holds the CID
	LastReport   time.Time `json:"last_report"` // date of the member's latest report that it holds the CID
	StatusReport uint64    `json:"statement"`   // sequence number of the member's latest signed report; 0 if it has signed an inventory instead
}

// ReceiptCheck says whether the signatures and reports in a receipt prove its claims.
type ReceiptCheck struct {
	Claims ReceiptClaims `json:"claims"`
	Valid  bool          `json:"valid"`
	Faults []string      `json:"faults"` // reasons why the receipt is invalid
	Notes  []string      `json:"notes"`  // facts that the receipt does not prove

	ValidIfSteward *Signer `json:"valid_if_steward,omitempty"` // set in place of valid if there is no fault, but the verifier does not know who the steward is
}

// Signer is the member who has signed the list of members in a receipt.
type Signer struct {
	ID   peer.ID `json:"id"`
	Name string  `json:"name"` // as the receipt gives it; only the ID proves anything
}

func (s Signer) String() string { return s.Name + " (" + s.ID.String() + ")" }

// Subject names the data that a challenge was about.
func (c *Challenge) Subject() string {
	if c.PartOf != "" {
		return "a part of " + c.PartOf
	}
	return c.CID
}
