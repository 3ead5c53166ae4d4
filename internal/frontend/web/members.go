package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/pinset"
)

type memberBar struct {
	ID, Name, Amount string
	Self, Offline    bool
	Here             bool   // whether the browser runs on the member's computer
	Place            string // region and household
	Role             string // what the member may do, in words for people
	Sync             string // whether the member has the same list of items as this computer; "" for this computer
	HasDrained       bool
	Items            int     // number of copies that the member has, with those of older versions
	Waiting          int     // number of items of which the member should have a copy but has none
	Full             float64 // how much of the lent disk space is used, in percent
	Problem          *memberState
	Peer             pinset.Peer
}

func (m memberBar) takesNoCopies() bool {
	return m.Peer.Role == "observer" || m.Peer.State == "draining" || m.Peer.Lent == 0
}

type memberState struct{ Icon, Class, Text string }

var memberRoles = []struct{ ID, Name, Text string }{
	{"admin", "Admin", "Adds and removes items, invites people, and changes members."},
	{"writer", "Writer", "Adds and removes items, and can invite people unless the admins forbid it."},
	{"keeper", "Storage only", "Keeps copies, but cannot add or remove items."},
	{"observer", "Read only", "Sees the cluster, but keeps no copies. Any that they have move to other members."},
}

// members returns all members, sorted by name. Those with a problem come first.
func (s *Server) members(r *http.Request, v *view) ([]memberBar, error) {
	agreement, err := s.API.Get(r.Context(), members.GetAgreement)
	if err != nil {
		return nil, err
	}

	var out []memberBar
	for p, err := range s.API.KnownPeers(r.Context()) {
		if err != nil {
			return nil, err
		}
		out = append(out, newMemberBar(p, slices.Contains(agreement.Offline, p.ID), v))
	}

	slices.SortFunc(out, func(a, b memberBar) int {
		troubled := func(m memberBar) int {
			if m.Problem != nil && m.Problem.Class == "short" {
				return 0
			}
			return 1
		}
		return cmp.Or(troubled(a)-troubled(b), cmp.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)), cmp.Compare(a.ID, b.ID))
	})
	return out, s.addPause(r, out, v.Now)
}

// addPause shows at this computer's entry that the user has paused fetching.
func (s *Server) addPause(r *http.Request, all []memberBar, now time.Time) error {
	q, err := s.API.Queue(r.Context(), 1)
	if err != nil {
		return err
	}
	for i := range all {
		if end := pauseEnd(q.PausedUntil, now); end != "" && all[i].Self && (all[i].Problem == nil || all[i].Problem.Icon == "pause") {
			all[i].Problem = &memberState{"pause", "unknown", "Paused " + end}
		}
	}
	return nil
}

func newMemberBar(p pinset.Peer, offline bool, v *view) memberBar {
	m := memberBar{
		ID: p.ID.String(), Name: visible(p.Title(), p.ID.String()), Amount: part(p.Used, p.Lent), Self: p.Self, Here: p.Self && !v.Remote, Offline: offline,
		Place: strings.Trim(p.Region+", "+p.Household, ", "), Items: int(p.Held), Full: percent(p.Used, max(p.Lent, p.Used)), Peer: p,
	}

	for _, r := range memberRoles {
		if r.ID == p.Role {
			m.Role = r.Name
		}
	}

	if !p.Self {
		m.Sync = "List of items: " + p.SyncText(offline)
	}

	m.HasDrained = v.Overview.HasDrained(&p)
	m.Problem = stateOf(&p, offline, m.HasDrained, v.Now)
	for _, b := range v.Overview.Obstacles {
		if b.Peer != p.ID || b.Cause == judge.CauseNoProvider {
			continue
		}
		m.Waiting += b.Items
		if m.Problem == nil {
			m.Problem = obstacleState(b.MissingCopy)
		}
	}
	return m
}

// stateOf returns the icon and the text for a member that is offline, leaving or joining,
// or that cannot be reached from here. For all other members, it returns nil.
func stateOf(p *pinset.Peer, offline, hasDrained bool, now time.Time) *memberState {
	switch {
	case offline && p.LastSeen.IsZero():
		return &memberState{"wifi-off", "short", "Offline"}
	case offline:
		return &memberState{"wifi-off", "short", "Offline " + since(p.LastSeen, now)}
	case p.DiskAway:
		return &memberState{"hard-drive", "short", "The IPFS node or the disk does not work"}
	case p.CannotWrite != pinset.NoReason:
		return &memberState{"hard-drive", "short", strings.TrimSuffix(sentence(p.CannotWrite.Words()), ".")}
	case p.State == "draining" && p.Held == 0 && p.Error == "":
		return &memberState{"circle-check", "unknown", "Drained: has no copies left"}
	case hasDrained:
		return &memberState{"circle-check", "unknown", "Drained: the others have all items"}
	case p.State == "draining":
		return &memberState{"circle-arrow-down", "busy", "Draining: hands the items over"}
	case p.State == "joining":
		return &memberState{"circle-arrow-down", "busy", "Joins now"}
	case p.Error != "" && !p.Connected:
		return &memberState{"triangle-alert", "short", "Online, but this computer cannot reach them"}
	case p.Error != "":
		return &memberState{"triangle-alert", "short", sentence(p.Error)}
	case p.IPFS.Error != "":
		return &memberState{"triangle-alert", "short", "The IPFS node does not answer"}
	}
	return nil
}

// obstacleState returns the icon and the text for an online member that refuses copies or is
// paused, or whose IPFS node reports an error. For all other causes of a missing copy, it
// returns nil.
func obstacleState(m judge.MissingCopy) *memberState {
	text := strings.TrimSuffix(sentence(m.Reason.Words()), ".")
	switch m.Cause {
	case judge.CauseFull:
		return &memberState{"hard-drive", "short", text}
	case judge.CauseError:
		return &memberState{"triangle-alert", "short", text}
	case judge.CausePaused:
		return &memberState{"pause", "unknown", text}
	}
	return nil
}

// onlineCount says how many members are online, such as "7 of 8" or "All 8".
func onlineCount(all []memberBar) string {
	online := 0
	for _, m := range all {
		if !m.Offline {
			online++
		}
	}
	if online == len(all) {
		return "All " + count(online)
	}
	return count(online) + " of " + count(len(all))
}

type membersData struct {
	Summary string
	Members []memberBar
	Search  string
	Show    string   // ID of the current filter
	Filters []filter // filters that the user can choose, nil if the cluster has only a few members
	Tree    []pinset.TreeCluster
	Admin   bool // whether this peer may change other members
	Dialog  *memberDialog
	Replace *replaceDialog
	Steward *stewardDialog
	Invites *invitesData
}

type memberDialog struct {
	Do      string // secret, move, or an action in memberActions
	Member  memberBar
	Others  []memberBar // members that can take the place of Member
	Roles   any
	Role    string     // the chosen one, if Do is "role"
	Plan    rightsPlan // what else removing the member or giving it Role would do
	Problem *problem
}

const howToOpenThePage = "On Windows, double-click pinfold.exe. On macOS or Linux, open a terminal, type this command, and press Enter:\n\npinfold web"

func inviteMessage(cluster, invite string, onlyReads bool) string {
	share := "Each of us lends some disk space."
	if onlyReads {
		share = "You can read everything, and need not store anything."
	}
	return "Hi! Would you like to join “" + cluster + `”? It is a cluster in which we keep files together: the program pinfold stores copies of everything on several of our computers. ` + share + `

1. You need pinfold on your computer. If you do not have it yet, tell me whether you use Windows, macOS or Linux, and I will send it to you.

2. ` + howToOpenThePage + `

3. A page opens in your browser. Choose “Join a cluster”, and paste the long line at the end of this message. If you use pinfold already, choose “Join or start a cluster” in the menu at the top.

The invite is secret, because anyone who has it can join. Please keep it to yourself:

` + invite
}

func (s *Server) memberPage(r *http.Request, v *view) (string, error) {
	v.Title = "Members"
	all := v.Members
	capacity, err := s.API.Get(r.Context(), cluster.GetCapacity)
	if err != nil {
		return "", err
	}

	d := &membersData{Members: all, Admin: v.IsAdmin()}
	d.Summary = fmt.Sprintf("%s are online. Together they lend %s, and %s are in use.", onlineCount(all), size(capacity.Lent), size(capacity.Used))
	if len(all) == 1 {
		d.Summary = "You are alone. Invite somebody, so that your items survive a broken disk."
	}
	if len(all) > maxListed {
		d.filter(r.FormValue("search"), r.FormValue("show"))
	}

	tree, err := s.tree.get(v.membersKey(), askedAge, func() ([]pinset.TreeCluster, error) { return s.API.Get(r.Context(), link.GetTree) })
	if err != nil {
		return "", err
	}
	if len(tree) > 1 {
		d.Tree = tree
	}
	if d.Invites, err = s.invites(r, v); err != nil {
		return "", err
	}
	if d.Steward, err = s.stewardDialog(r, v); err != nil {
		return "", err
	}

	d.Replace = s.replaceDialog(r, v)
	d.Dialog, err = s.memberDialog(r, v, all)
	v.Data = d
	return "members", err
}

func (d *membersData) filter(search, show string) {
	d.Search = search
	d.Show = show
	found := slices.DeleteFunc(d.Members, func(m memberBar) bool {
		return !strings.Contains(strings.ToLower(m.Name+" "+m.Place), strings.ToLower(search))
	})
	d.Members = nil
	for _, f := range []struct {
		id, text string
		match    func(memberBar) bool
	}{
		{"", "All", func(memberBar) bool { return true }},
		{"problem", "With a problem", func(m memberBar) bool { return m.Problem != nil && m.Problem.Class == "short" }},
		{"online", "Online", func(m memberBar) bool { return !m.Offline }},
		{"offline", "Offline", func(m memberBar) bool { return m.Offline }},
	} {
		n := 0
		for _, m := range found {
			if f.match(m) {
				n++
				if f.id == show {
					d.Members = append(d.Members, m)
				}
			}
		}
		d.Filters = append(d.Filters, filter{f.text, "/web/members?" + url.Values{"search": {search}, "show": {f.id}}.Encode(), count(n), f.id == show})
	}
}

func (s *Server) memberDialog(r *http.Request, v *view, all []memberBar) (*memberDialog, error) {
	d := &memberDialog{Do: r.FormValue("do"), Roles: memberRoles, Problem: v.Problem}
	if d.Do == "secret" {
		return d, nil
	}

	i := slices.IndexFunc(all, func(m memberBar) bool { return m.ID == r.FormValue("member") })
	isAction := memberActions[d.Do] != nil || d.Do == "move"
	if i < 0 || !isAction || !v.mayChange(all[i], d.Do) {
		return nil, nil
	}

	d.Member = all[i]
	d.Others = slices.DeleteFunc(slices.Clone(all), func(m memberBar) bool { return m.ID == d.Member.ID || m.takesNoCopies() })
	switch id := d.Member.Peer.ID; d.Do { // if a dry run fails, sending the form says why
	case "role":
		d.Role = cmp.Or(r.PostForm.Get("role"), d.Member.Peer.Role)
		if r.PostForm.Has("role") {
			d.Plan, _ = s.planRights(r, rights.Change{Action: rights.GiveRole, Member: id, Role: d.Role})
		}
	case "remove":
		d.Plan, _ = s.planRights(r, rights.Change{Action: rights.Evict, Member: id})
	}
	return d, nil
}

// memberActions are the changes that an admin can make to a member, and the member's own renaming.
var memberActions = map[string]func(s *Server, r *http.Request, id peer.ID, name string) (*notice, error){
	"rename": (*Server).rename,
	"role": func(s *Server, r *http.Request, id peer.ID, name string) (*notice, error) {
		_, err := s.changeRights(r, rights.Change{Action: rights.GiveRole, Member: id, Role: r.PostForm.Get("role")})
		return &notice{Text: "Changed the role of " + name}, err
	},
	"drain": func(s *Server, r *http.Request, id peer.ID, name string) (*notice, error) {
		undo := map[string]string{"do": "undrain", "member": id.String(), "name": name}
		return &notice{"The other members now copy what " + name + " has", "/web/members/change", undo}, s.API.Do(r.Context(), rights.Drain, rights.ByID{ID: id})
	},
	"mirror": func(s *Server, r *http.Request, id peer.ID, name string) (*notice, error) {
		return &notice{Text: "This computer now mirrors " + name}, s.API.Do(r.Context(), members.AddMirror, members.Mirrored{Of: id.String()})
	},
	"unmirror": func(s *Server, r *http.Request, id peer.ID, name string) (*notice, error) {
		return &notice{Text: "This computer no longer mirrors " + name}, s.API.Do(r.Context(), members.RemoveMirror, members.Mirrored{Of: id.String()})
	},
	"undrain": func(s *Server, r *http.Request, id peer.ID, name string) (*notice, error) {
		return &notice{Text: name + " keeps their copies"}, s.API.Do(r.Context(), rights.Undrain, rights.ByID{ID: id})
	},
	"remove": func(s *Server, r *http.Request, id peer.ID, name string) (*notice, error) {
		_, err := s.changeRights(r, rights.Change{Action: rights.Evict, Member: id})
		return &notice{Text: name + " is no longer a member. Ask them to keep their disk until all items are safe" + s.stillReadable(r)}, err
	},
}

func (s *Server) changeMember(r *http.Request) (*notice, error) {
	id, err := peer.Decode(r.PostForm.Get("member"))
	act := memberActions[r.PostForm.Get("do")]
	if err != nil || act == nil {
		return nil, pinset.Invalid("the form is incomplete")
	}
	return act(s, r, id, r.PostForm.Get("name"))
}
