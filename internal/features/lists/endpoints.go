package lists

import (
	"context"
	"iter"
	"time"

	"github.com/pinfold/pinfold/api"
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
	Links = api.Stream[LinksQuery, Link]{Method: "GET", Path: "/lists/{name}/links", Scope: pinset.ScopeRead,
		Doc: "Find the addresses that the saved data of a list contains, and name what cannot be read."}
	Remove = api.Endpoint[RemoveQuery, RemovedList]{Method: "DELETE", Path: "/lists/{name}", Scope: pinset.ScopeAdmin,
		Doc: "Remove all items of a list. They can be restored like any others."}
)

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
	Origins     *string `query:"origins"`     // multiaddresses of peers that have the data, separated by commas; empty for none
}

// Entry is an address that is to be added.
type Entry struct {
	Address string `json:"address"`           // a CID or another address on IPFS, with or without a path
	Name    string `json:"name,omitempty"`    // name of the pin
	Renames bool   `json:"renames,omitempty"` // whether the name also replaces that of a row which exists
	Direct  bool   `json:"direct,omitempty"`  // keep only the root block
	Line    int    `json:"line,omitempty"`    // number of its line in a file, for messages
	Field   string `json:"field,omitempty"`   // column or key in which it was found
	From    string `json:"from,omitempty"`    // address of the row whose data links to it
}

// Entries is the body of Add.
type Entries []Entry

// MaxJSONBytes returns the limit for the body of the request.
func (Entries) MaxJSONBytes() int64 { return 16 << 20 }

// Tally says what has become of some entries.
type Tally struct {
	Added    int              `json:"added"`
	Existed  int              `json:"existed"`            // number of entries whose data was in the list already
	Renamed  int              `json:"renamed,omitempty"`  // how many of these have got another name
	Failed   int              `json:"failed"`             // number of entries that were left out because they were not understood
	LeftOut  map[Omission]int `json:"left_out,omitempty"` // number of entries that were left out, by reason
	Problems []BadEntry       `json:"problems,omitempty"` // the first of these for each reason

	Fields     []string `json:"fields,omitempty"`      // the first columns or keys that have given addresses
	NameFields []string `json:"name_fields,omitempty"` // and those that have given names
}

// Omission is a reason to leave something out.
type Omission string

const (
	Damaged    Omission = "damaged"     // it looks like a CID, but is none
	NoAddress  Omission = "no-address"  // it contains no address
	Unreadable Omission = "unreadable"  // pinfold cannot read or store it
	NoData     Omission = "no-data"     // it is a CID, but names nothing that IPFS can fetch
	Comment    Omission = "comment"     // its line begins with #
	NoEntry    Omission = "no-entry"    // it is a title, a total, or another row whose address is empty
	Indirect   Omission = "indirect"    // another pin includes it
	OtherField Omission = "other-field" // the user has chosen other fields
	NotSaved   Omission = "not-saved"   // no member has it, so its links are not known
	TooLarge   Omission = "too-large"   // the file is too large to search for links
)

// BadEntry says why something was left out.
type BadEntry struct {
	Line    int      `json:"line,omitempty"`
	Address string   `json:"address"`
	Kind    Omission `json:"kind"`
	Reason  string   `json:"reason"` // the end of a sentence that begins with the address
}

// LinksQuery contains the parameters of Links.
type LinksQuery struct {
	ByName
	Pairs bool `query:"pairs"` // each pair of row and link that is not recorded yet, instead of each new address once
}

// Link is an address in the data of a row, which Add accepts, or else something that was left out.
type Link struct {
	Entry
	LeftOut *BadEntry `json:"left_out,omitempty"`
}

// List is the summary of a list.
type List struct {
	Name   string               `json:"name"`
	State  pinset.State         `json:"state"`  // that of its worst address; but addresses that nobody has ever had make it at worst partly_found
	Total  int                  `json:"total"`  // number of addresses
	Counts map[pinset.State]int `json:"counts"` // number of addresses in each state
	Bytes  uint64               `json:"bytes"`  // total size of what is on the disks, also with too few copies or in part

	Replication string `json:"replication,omitempty"` // number of copies, as in 3, 2..3 or all; empty for that of the cluster
	Gateway     string `json:"gateway,omitempty"`     // address of an HTTPS gateway that has the data
	Origins     string `json:"origins,omitempty"`     // multiaddresses of peers that have the data, separated by commas

	Waits string `json:"waits,omitempty"` // why addresses wait, if the members cannot search for them
}

// ShowQuery contains the parameters of Show.
type ShowQuery struct {
	ByName
	State string `query:"state"` // only addresses in this state, such as safe or not_found; or wrong, for those whose path leads nowhere
}

// Row is one line of the report about a list.
type Row struct {
	Address string       `json:"address"`
	CID     string       `json:"cid"` // CID to which the address leads; empty if its path is not resolved yet
	Name    string       `json:"name"`
	State   pinset.State `json:"state"`
	Copies  int          `json:"copies"`
	Online  int          `json:"copies_online"`  // like Copies, but only on the members who are online
	Bytes   uint64       `json:"bytes"`          // size, or 0 if it is not known
	Note    string       `json:"note,omitempty"` // why the path is wrong or the fetch fails, or which links are not safe

	Reason pinset.Reason `json:"reason,omitempty"` // wrong_path if its folder lacks the name in its path
	Until  time.Time     `json:"until,omitzero"`   // when the data will go; zero if it stays

	Direct   bool `json:"direct,omitempty"`   // whether only the root block is kept
	Readable bool `json:"readable,omitempty"` // whether the members can send the data now, or a part of it

	// Kept is set if no member has all of the data, but some is kept. Copies, Online and Bytes are then about that.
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

// service contains the methods of Service that the endpoints use.
type service interface {
	Lists(ctx context.Context) ([]List, error)
	Add(ctx context.Context, r AddRequest) iter.Seq2[Tally, error]
	Show(ctx context.Context, q ShowQuery) iter.Seq2[Row, error]
	Links(ctx context.Context, q LinksQuery) iter.Seq2[Link, error]
	Remove(ctx context.Context, q RemoveQuery) (RemovedList, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(All, s.Lists), api.HandleStream(Add, s.Add), api.HandleStream(Show, s.Show),
		api.HandleStream(Links, s.Links), api.Handle(Remove, s.Remove),
	}
}
