package pinset

// TakeOver says what has happened to a pin without a name on this peer's IPFS node, which
// ipfs-cluster may have made. After a dry run, it says what would happen.
type TakeOver struct {
	CID     string `json:"cid"`
	Name    string `json:"name"`             // name of the pin in ipfs-cluster
	Outcome string `json:"outcome"`          // taken, ours (the pin is already pinfold's), absent (the node has no such pin) or left
	Reason  string `json:"reason,omitempty"` // why the pin is left alone
	Spare   bool   `json:"spare,omitempty"`  // the pin is taken over, but pinfold has assigned the data to other members
	Bytes   uint64 `json:"bytes,omitempty"`  // size of the data that was taken over; 0 in a dry run
}

// The values of TakeOver.Outcome.
const (
	PinTaken  = "taken"
	PinOurs   = "ours"
	PinAbsent = "absent"
	PinLeft   = "left"
)

// TakeOverOptions describe the pin to take over.
type TakeOverOptions struct {
	Mode      Mode   // mode in which the CID was pinned
	Objection string // if not empty, the reason why a pin on the node must be left alone
	DryRun    bool   // change nothing, and do not measure the data
}
