package lists

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package. Only admin tokens may change the pins of another owner, and a list is one.
var (
	All = api.Endpoint[api.None, []List]{Method: "GET", Path: "/lists", Scope: pinset.ScopeRead,
		Doc: "Count the addresses of each list by their state."}
	Add = api.Stream[AddRequest, Tally]{Method: "POST", Path: "/lists/{name}", Scope: pinset.ScopeAdmin,
		Doc: "Add addresses to a list. Each line of the response is about some of them. Without addresses, change the options of the whole list."}
	Show = api.Stream[ShowQuery, Row]{Method: "GET", Path: "/lists/{name}", Scope: pinset.ScopeRead,
		Doc: "Report the state of each address in a list."}
	Links = api.Stream[ByName, Entry]{Method: "GET", Path: "/lists/{name}/links", Scope: pinset.ScopeRead,
		Doc: "Find the addresses that the saved JSON files of a list contain, and that the list lacks."}
	Remove = api.Endpoint[RemoveQuery, RemovedList]{Method: "DELETE", Path: "/lists/{name}", Scope: pinset.ScopeAdmin,
		Doc: "Remove all pins of a list. They can be restored like any others."}
)

// State is the state of an address in a list.
type State string

const (
	Saved    State = "saved"     // it has its minimum of copies
	Partly   State = "partly"    // only a part of it was found, and that part has its minimum of copies
	NotFound State = "not-found" // no member has it, and they have searched in vain
	Waiting  State = "waiting"   // it lacks copies for any other reason
	Refused  State = "refused"   // it lacks copies, because members have no space for it
	Short    State = "short"     // it is on a disk, but has too few copies
	Lost     State = "lost"      // it is not found, although a member has had it
	Wrong    State = "wrong"     // its folder lacks the name in its path
)

// States returns all states, in the order in which people see them.
func States() []State { return []State{Saved, Partly, NotFound, Waiting, Refused} }

// ByName names a list.
type ByName struct {
	Name string `path:"name"` // name of the list
}

// AddRequest contains the parameters of Add.
type AddRequest struct {
	ByName
	Options
	Entries Entries `body:"json"`
}

// Options are what all pins of a list have in common. An option that is not set stays as it is.
type Options struct {
	Replication string  `query:"replication"` // number of copies, as in 3, 2..3 or all; 0 for that of the cluster
	Gateway     *string `query:"gateway"`     // address of an HTTPS gateway that has the data; empty for none
}

// Entry is an address that is to be added.
type Entry struct {
	Address string `json:"address"`          // a CID or another address on IPFS, with or without a path
	Name    string `json:"name,omitempty"`   // name of the pin
	Direct  bool   `json:"direct,omitempty"` // keep only the root block
	Line    int    `json:"line,omitempty"`   // number of its line in a file, for messages
}

// Entries is the body of Add.
type Entries []Entry

// MaxJSONBytes returns the limit for the body of the request.
func (Entries) MaxJSONBytes() int64 { return 16 << 20 }

// Tally says what has become of some entries.
type Tally struct {
	Added    int        `json:"added"`
	Existed  int        `json:"existed"`            // number of entries whose data was in the list already
	Failed   int        `json:"failed"`             // number of entries that were not added
	Problems []BadEntry `json:"problems,omitempty"` // why they were not added; a long list is cut off
}

// BadEntry says why an entry was not added.
type BadEntry struct {
	Line    int    `json:"line,omitempty"`
	Address string `json:"address"`
	Reason  string `json:"reason"` // the end of a sentence that begins with the address
}

func (p BadEntry) String() string {
	if p.Line == 0 {
		return fmt.Sprintf("%q %s", p.Address, p.Reason)
	}
	return fmt.Sprintf("line %d: %q %s", p.Line, p.Address, p.Reason)
}

// List is the summary of a list.
type List struct {
	Name   string        `json:"name"`
	Total  int           `json:"total"`  // number of addresses
	Counts map[State]int `json:"counts"` // number of addresses in each state
	Bytes  uint64        `json:"bytes"`  // total size of those that are saved

	Replication string `json:"replication,omitempty"` // number of copies, as in 3, 2..3 or all; empty for that of the cluster
	Gateway     string `json:"gateway,omitempty"`     // address of an HTTPS gateway that has the data

	Waits string `json:"waits,omitempty"` // why addresses wait, if the members cannot search for them
}

// ShowQuery contains the parameters of Show.
type ShowQuery struct {
	ByName
	State string `query:"state"` // only addresses in this state: saved, partly, not-found, waiting or refused
}

// Row is one line of the report about a list.
type Row struct {
	Address string `json:"address"`
	CID     string `json:"cid"` // CID to which the address leads; empty if its path is not resolved yet
	Name    string `json:"name"`
	State   State  `json:"state"`
	Copies  int    `json:"copies"`
	Bytes   uint64 `json:"bytes"` // size, or 0 if it is not known

	// Kept is set if no member has all of the data, but some is kept. Copies and Bytes are then about that.
	Kept *pinset.Kept `json:"kept,omitempty"`
}

// RemoveQuery contains the parameters of Remove.
type RemoveQuery struct {
	ByName
	Force bool `query:"force"` // remove the list even if that exceeds the limit on mass removal
}

// RemovedList says how to undo the removal of a list.
type RemovedList struct {
	Pins  int       `json:"pins"`  // number of removed pins
	Owner string    `json:"owner"` // owner of these pins
	Since time.Time `json:"since"` // when the removal began
}

// service contains the methods of Keeper that the endpoints use.
type service interface {
	Lists(ctx context.Context) ([]List, error)
	Add(ctx context.Context, r AddRequest) iter.Seq2[Tally, error]
	Show(ctx context.Context, q ShowQuery) iter.Seq2[Row, error]
	Links(ctx context.Context, q ByName) iter.Seq2[Entry, error]
	Remove(ctx context.Context, q RemoveQuery) (RemovedList, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(All, s.Lists), api.HandleStream(Add, s.Add), api.HandleStream(Show, s.Show),
		api.HandleStream(Links, s.Links), api.Handle(Remove, s.Remove),
	}
}
