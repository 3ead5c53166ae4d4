package client

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// State says whether an item is safe. Only StateSafe says that it is.
type State string

// The values of State, from the best to the worst.
const (
	StateSafe          State = "safe"            // it has its minimum of copies
	StateUnknown       State = "unknown"         // it is not counted yet, or the peer hears no other member
	StatePartlyFound   State = "partly_found"    // what exists has its copies, and no member has ever had the rest
	StateNotFound      State = "not_found"       // no member has ever had any of it, and a search has failed
	StateFetching      State = "fetching"        // members are making the missing copies
	StateWaiting       State = "waiting"         // copies are missing, and no member is making them now
	StateOneKey        State = "one_key"         // it has its copies, but is private, and its key exists only on one computer
	StateNoKey         State = "no_key"          // it has its copies, but is private, and no member has a key
	StateShortOfCopies State = "short_of_copies" // it has too few copies, even with those that are expected
	StateRefused       State = "refused"         // it has no copy, and the members have no room for one
	StateLost          State = "lost"            // a member has had it, and none has it now
	StateNoCopyOnline  State = "no_copy_online"  // only members that are offline have it
)

// Status describes the copies of an item.
type Status struct {
	State   State
	Copies  int    // number of copies, also on members that are offline
	Missing int    // number of copies that it lacks for its minimum
	Reason  string // for people: what keeps the members from making the missing copies, or ""
}

// Status asks the members for the copies of an item, whoever has pinned it. It needs the scope read.
//
// The error is [ErrNotFound] if the CID has no pin that your token may see.
func (c *Client) Status(ctx context.Context, id cid.Cid) (Status, error) {
	s, err := c.peer().Status(ctx, id, false)
	if err == nil && len(s.Pins) == 0 {
		err = pinset.NotFound("%s is not pinned", id)
	}
	if err != nil {
		return Status{}, restclient.Public(err)
	}

	status := Status{State: State(s.State.String()), Copies: s.Copies, Missing: s.Short}
	if s.Short > 0 {
		status.Reason = cmp.Or(s.Reason, s.Obstacles())
	}
	return status, nil
}

// ClusterStatus is what `pinfold status` says.
type ClusterStatus struct {
	OK       bool   // whether nobody has to act, as for `pinfold health`; members can still be making copies
	State    State  // that of the least safe item
	Summary  string // one sentence for people
	Items    int
	Problems []Problem // the most severe first
}

// Problem is something that a person should know about the cluster.
type Problem struct {
	Code    string // such as "ipfs-offline"; it stays the same in later versions
	Alarm   bool   // whether somebody has to act; otherwise it is a note
	Message string
	Hint    string // what to do, or ""
}

// These endpoints belong to packages that would link a whole peer into the caller's program.
var (
	getOverview = api.Endpoint[api.None, overview]{Method: "GET", Path: "/overview"}
	getPolicy   = api.Endpoint[api.None, []pinset.Rule]{Method: "GET", Path: "/policy"}
	setPolicy   = api.Endpoint[api.Body[map[string]string], api.None]{Method: "POST", Path: "/policy"}
)

type overview struct {
	Verdict  pinset.Verdict   `json:"verdict"`
	State    State            `json:"state"`
	Title    string           `json:"title"`
	Items    int              `json:"items"`
	Findings []health.Finding `json:"findings"`
}

// ClusterStatus says whether everything is all right, as the peer sees it. It needs the scope read.
//
// The problems of the cluster are no errors. The error is [ErrUnavailable] if the peer does not answer.
func (c *Client) ClusterStatus(ctx context.Context) (ClusterStatus, error) {
	o, err := c.peer().Get(ctx, getOverview)
	if err != nil {
		return ClusterStatus{}, restclient.Public(err)
	}

	status := ClusterStatus{OK: o.Verdict.Passes(), State: o.State, Summary: o.Title, Items: o.Items}
	for _, f := range o.Findings {
		isAlarm := f.Severity == health.Warning || f.Severity == health.Error
		status.Problems = append(status.Problems, Problem{Code: f.Code, Alarm: isAlarm, Message: f.Title, Hint: f.Advice})
	}
	return status, nil
}

// Role says what a member may do.
type Role string

// The values of Role.
const (
	RoleAdmin    Role = "admin"    // also changes the policy and the members
	RoleWriter   Role = "writer"   // adds and removes items, and holds copies
	RoleKeeper   Role = "keeper"   // only holds copies
	RoleObserver Role = "observer" // only reads
)

// Member is a computer in the cluster.
type Member struct {
	ID     string // its peer ID, which never changes
	Name   string
	Role   Role
	Self   bool  // whether it is the peer of this client
	Online bool  // whether that peer is connected to it; true for the peer itself
	Lent   int64 // disk space in bytes
	Used   int64 // how much of that is in use, according to its last report
}

// Members lists the members by name, as they last reported. A peer that the others have removed is not among them.
// It needs the scope read.
//
// The error is [ErrUnavailable] if the peer does not answer.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	var members []Member
	for p, err := range c.peer().KnownPeers(ctx) {
		if err != nil {
			return nil, restclient.Public(err)
		}
		if p.State == "left" {
			continue
		}
		members = append(members, Member{
			ID: p.ID.String(), Name: p.Name, Role: Role(p.Role), Self: p.Self, Online: p.Self || p.Connected,
			Lent: int64(p.Lent), Used: int64(p.Used),
		})
	}

	slices.SortStableFunc(members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return members, nil
}

// InviteOptions limit an invite. With the zero value, it works once and for 7 days.
type InviteOptions struct {
	Uses     int           // how many computers can join; 0 means one
	ExpireIn time.Duration // how long it works; 0 means 7 days
	Role     Role          // of those who join, but not RoleAdmin; "" means that the policy decides
}

// Invite lets a computer join the cluster, with `pinfold join` or inprocess.Config.Invite.
type Invite struct {
	Text    string // secret, so send it in private
	Expires time.Time
	Warning string // for people: why only computers in the local network can join, or ""
}

// Invite creates an invite. It needs the scope admin.
//
// The error is [ErrInvalid] for a wrong option, and [ErrNotAllowed] if the peer's role may not invite.
func (c *Client) Invite(ctx context.Context, o InviteOptions) (Invite, error) {
	q := url.Values{"role": {string(o.Role)}}
	if o.Uses != 0 {
		q.Set("uses", strconv.Itoa(o.Uses))
	}
	if o.ExpireIn != 0 {
		q.Set("expire-in", o.ExpireIn.String())
	}

	made, err := c.peer().Invite(ctx, q)
	return Invite{Text: made.Text, Expires: made.Expires, Warning: made.LocalOnly}, restclient.Public(err)
}

// Policy has the rules that hold for all members. `pinfold policy show` lists some more.
type Policy struct {
	// An item without Options.Copies is safe with MinCopies, and the members make up to MaxCopies.
	// Both are Everywhere for a copy on each member, and PerRegion for one in each region.
	MinCopies, MaxCopies int

	Trash time.Duration // how long the members keep the data of a removed pin, in whole seconds
}

// PerRegion is a number of copies that only a Policy can have. It means one copy in each of the members' regions.
const PerRegion = -2

// Policy returns the cluster's policy. It needs the scope read.
//
// The error is [ErrUnavailable] if the peer does not answer.
func (c *Client) Policy(ctx context.Context) (Policy, error) {
	rules, err := c.peer().Get(ctx, getPolicy)
	if err != nil {
		return Policy{}, restclient.Public(err)
	}

	values := map[string]string{}
	for _, r := range rules {
		values[r.Key] = r.Value
	}
	copies, copiesErr := pinset.ParseReplication(values["replication"])
	trash, trashErr := pinset.ParseDuration(values["trash"])

	err = pinset.Wrap(pinset.KindInternal, cmp.Or(copiesErr, trashErr), "read the policy")
	return Policy{MinCopies: copies.Min, MaxCopies: copies.Max, Trash: trash}, restclient.Public(err)
}

// SetPolicy changes those rules of the policy that are not zero in p, for all members. MinCopies and MaxCopies are
// one rule: without MaxCopies, both get the value of MinCopies. It needs the scope admin.
//
// The error is [ErrInvalid] for a wrong value, and [ErrNotAllowed] unless the peer is an admin. Nothing changes then.
func (c *Client) SetPolicy(ctx context.Context, p Policy) error {
	rules := map[string]string{}
	switch copies := (pinset.Replication{Min: p.MinCopies, Max: cmp.Or(p.MaxCopies, p.MinCopies)}); {
	case copies.Min != copies.Max:
		rules["replication"] = fmt.Sprintf("%d..%d", copies.Min, copies.Max) // String would hide a minimum beside Everywhere
	case !copies.IsDefault():
		rules["replication"] = copies.String()
	}
	if p.Trash != 0 {
		rules["trash"] = p.Trash.String()
	}
	return restclient.Public(c.peer().Do(ctx, setPolicy, api.BodyOf(rules)))
}
