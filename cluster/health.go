package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/internal/membership"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// checks lists the health checks. To add one, write a function and list it here.
var checks = []func(*Cluster) []health.Finding{
	checkOffline, checkNamesakes, checkDivergence, checkMembership, checkClock, checkAbsence, checkDraining,
	checkSharedNodes, checkStatusReport, checkUnsharedChanges,
}

// Health returns the current problems, most severe first.
func (c *Cluster) Health(ctx context.Context) []health.Finding {
	s := c.survey.Load()
	if s != nil { // do not wait for the first survey, which runs in the background
		if latest, err := c.latestSurvey(ctx); err == nil {
			s = latest
		}
	}
	return c.findings(s)
}

// findings returns the current problems, most severe first. The survey can be nil.
func (c *Cluster) findings(s *survey) []health.Finding {
	var out []health.Finding
	for _, s := range c.healthSources {
		out = append(out, s.Health()...)
	}
	a := c.state.Authority()
	for i := range out { // replace the IDs of members by their names, because some parts of the program know only the IDs
		f := &out[i]
		for _, m := range a.Members() {
			if id := m.Peer.String(); strings.Contains(f.Title+f.Detail, id) {
				names := strings.NewReplacer(id, membership.Ref(a, m.Peer))
				f.Title, f.Detail = names.Replace(f.Title), names.Replace(f.Detail)
			}
		}
	}
	for _, check := range checks {
		out = append(out, check(c)...)
	}
	out = append(out, c.checkCopies(s)...)
	rank := health.Severities()
	slices.SortStableFunc(out, func(a, b health.Finding) int {
		return slices.Index(rank, b.Severity) - slices.Index(rank, a.Severity)
	})
	return out
}

// startTime is how long a peer connects to the others before it reports them as offline.
const startTime = 30 * time.Second

func checkOffline(c *Cluster) []health.Finding {
	a := c.agreement()
	if len(a.Offline) == 0 || c.now().Sub(c.presence.awakeSince()) < startTime {
		return nil
	}
	var last time.Time
	for _, id := range a.Offline {
		if at := c.lastSeen(id); at.After(last) {
			last = at
		}
	}
	names, advice := membership.Names(c.state.Authority(), a.Offline), "no action is needed if it will be back"
	if a.Online == 1 {
		advice = freshInviteAdvice
	}
	switch {
	case a.Online == 1 && !c.network.Connectivity().Online:
		return []health.Finding{{
			Code: "no-internet", Severity: health.Warning, Since: last,
			Title:  "pinfold cannot reach the Internet from this computer",
			Advice: noInternetAdvice,
		}}
	case a.Online == 1 && len(a.Offline) > 1:
		return []health.Finding{{
			Code: "alone", Severity: health.Warning, Since: last,
			Title:  "this peer cannot find any other member",
			Advice: advice,
		}}
	case len(a.Offline) == 1:
		return []health.Finding{{
			Code: "members-offline", Severity: health.Info, Since: last,
			Title:  names + " is offline",
			Advice: advice,
		}}
	}
	return []health.Finding{{
		Code: "members-offline", Severity: health.Info,
		Title:  fmt.Sprintf("%d of %d members are offline", len(a.Offline), a.Members),
		Detail: "offline: " + names,
		Advice: "no action is needed if they will be back. To see all members: pinfold peers",
	}}
}

// checkNamesakes reports offline members that have probably joined again under the same
// name.
func checkNamesakes(c *Cluster) (out []health.Finding) {
	a, offline := c.state.Authority(), c.agreement().Offline
	for _, old := range offline {
		m, _ := a.Member(old)
		for _, by := range a.Members() {
			if by.Peer == old || by.Name != m.Name || slices.Contains(offline, by.Peer) {
				continue
			}
			advice := fmt.Sprintf("pinfold evict %s", membership.Ref(a, old))
			if by.Replaces != old {
				advice = fmt.Sprintf("pinfold replace %s %s; then %s", membership.Ref(a, old), membership.Ref(a, by.Peer), advice)
			}
			out = append(out, health.Finding{
				Code: "same-name", Severity: health.Warning, Since: c.lastSeen(old),
				Title:  fmt.Sprintf("there are two members called %s, and one of them is offline", m.Name),
				Advice: "if the online member has replaced the offline one, run this as an admin: " + advice,
			})
		}
	}
	return out
}

func checkDivergence(c *Cluster) []health.Finding {
	var differ []peer.ID
	var since time.Time
	for _, id := range c.agreement().Behind {
		at := c.presence.of(id).differs
		if at.IsZero() || c.now().Sub(at) <= 2*time.Minute { // a change takes a while to reach every member
			continue
		}
		if differ = append(differ, id); since.IsZero() || at.Before(since) {
			since = at
		}
	}
	if len(differ) == 0 {
		return nil
	}
	return []health.Finding{{
		Code: "disagreement", Severity: health.Warning, Since: since,
		Title:  "this peer has a different pinset than " + membership.Names(c.state.Authority(), differ),
		Advice: "wait until the pinsets are in sync. If that takes long, run this on the other computer: pinfold health",
	}}
}

func checkMembership(c *Cluster) []health.Finding {
	a := c.state.Authority()
	m, ok := a.Member(c.self)
	switch {
	case !ok && a.EverMember(c.self), c.isEvicted():
		return []health.Finding{{
			Code: "not-a-member", Severity: health.Warning,
			Title:  "this peer was removed from the cluster",
			Detail: "it can read the pinset, but not change it",
			Advice: pinset.HintOf(membership.RemovedError(a, c.self)),
		}}
	case !ok:
		return []health.Finding{{
			Code: "not-a-member", Severity: health.Warning,
			Title:  "this peer is not a member of the cluster yet",
			Detail: "it can read the pinset, but not change it",
			Advice: "wait until the first sync is complete",
		}}
	case m.Lent == 0:
		return []health.Finding{{
			Code: "nothing-lent", Severity: health.Info,
			Title:  "this peer lends no disk space",
			Advice: "pinfold give SIZE",
		}}
	}
	return nil
}

func checkClock(c *Cluster) []health.Finding {
	ahead := c.clockAhead()
	if ahead.Abs() < 2*time.Minute {
		return nil
	}
	direction := "ahead of"
	if ahead < 0 {
		direction = "behind"
	}
	return []health.Finding{{
		Code: "clock", Severity: health.Warning,
		Title:  fmt.Sprintf("this machine's clock is %s %s the other members' clocks", ahead.Abs().Round(time.Second), direction),
		Detail: "the other members see wrong times in the reports of this peer, and pins may expire late",
		Advice: "synchronise the clock with a time server (NTP)",
	}}
}

// longShort is how long an item may have too few copies before this is a warning.
const longShort = time.Hour

func (c *Cluster) checkCopies(d *survey) []health.Finding {
	if d == nil || d.short == 0 || !c.IsMember(c.self) || c.isEvicted() {
		return nil
	}
	if len(c.state.Authority().Members()) == 1 {
		return []health.Finding{{
			Code: "only-member", Severity: health.Info,
			Title:  "you are the only member, so your pins have a single copy",
			Advice: "invite a friend: pinfold invite",
		}}
	}
	var oldest *incomplete
	for _, it := range d.listed {
		if it.Short > 0 && (oldest == nil || it.Since.Before(oldest.Since)) {
			oldest = it
		}
	}
	if oldest == nil || c.now().Sub(oldest.Since) < 30*time.Second { // a new pin has too few copies until the members have fetched it
		return nil
	}
	items, severity := c.listedItems(c.running, d, time.Minute), health.Info
	for _, it := range items {
		if it.State == pinset.ItemShort || it.State == pinset.ItemFailed || it.State == pinset.ItemLost || c.now().Sub(oldest.Since) >= longShort {
			severity = health.Warning
			break
		}
	}
	title, reason := "1 pin has too few copies", reasonFor(items[pinset.V1(oldest.CID)])
	if n := d.short + len(d.others); n > 1 {
		title = fmt.Sprintf("%d pins have too few copies", n)
		if reason != "" { // the reason explains only the pin that has lacked copies longest
			reason = "for example, " + reason
		}
	}
	return []health.Finding{{
		Code: "copies-missing", Severity: severity, Since: oldest.Since,
		Title:  title,
		Detail: reason,
		Advice: "to see which and why: pinfold status --deficit",
	}}
}

func reasonFor(it pinset.Item) string {
	if len(it.Missing) == 0 {
		return ""
	}
	m := it.Missing[0]
	switch m.Cause {
	case pinset.CauseOffline:
		return m.Name + " is offline"
	case pinset.CauseFull:
		return m.Name + " has no disk space left"
	case pinset.CauseNoProvider:
		return "no IPFS node that is online has the data"
	case pinset.CauseError:
		return m.Name + " reports an error: " + m.Error
	case pinset.CauseTooFew:
		return "the cluster has too few members"
	}
	return m.Name + " has not fetched the data yet"
}

func checkAbsence(c *Cluster) (out []health.Finding) {
	a := c.state.Authority()
	for _, m := range a.Members() {
		votes, active, _ := a.AbsenceVotes(m.Peer, c.self)
		if votes == 0 {
			continue
		}
		out = append(out, health.Finding{
			Code: "member-absent", Severity: health.Warning,
			Title:  fmt.Sprintf("%s has been offline for a long time", m.Name),
			Detail: fmt.Sprintf("%d of %d members confirm this; if more than half do, the member is evicted, and others replace its copies", votes, active),
			Advice: "start pinfold on this member's computer if it should stay a member",
		})
	}
	return out
}

func checkDraining(c *Cluster) []health.Finding {
	if m, ok := c.state.Authority().Member(c.self); !ok || m.State != identity.Draining {
		return nil
	}
	return []health.Finding{{
		Code: "draining", Severity: health.Info,
		Title:  "this peer is draining: it takes no new pins",
		Advice: "`pinfold leave` works as soon as other members have its data. To stop draining: pinfold undrain",
	}}
}

func checkSharedNodes(c *Cluster) (out []health.Finding) {
	a := c.state.Authority()
	for _, g := range c.totals().shared.Groups {
		if !slices.ContainsFunc(g.Members, func(id peer.ID) bool { return len(c.nodes.get(id).Addresses) > 0 }) {
			// This peer may not know the addresses yet, so ask the members. Members that use another
			// cluster as their IPFS node have no address. Several of them may use the same cluster.
			c.inBackground(c.running, func(ctx context.Context) {
				for _, id := range g.Members {
					_, _ = c.nodeOf(ctx, id) // after an error, the next check asks again
				}
			})
			continue
		}
		names := membership.Names(a, g.Members)
		detail := fmt.Sprintf("%s count as a single member, %s", names, membership.Name(a, g.Members[0]))
		if g.Unproven {
			detail = names + " all get pins, but their IPFS node stores only one copy of each pin"
		}
		out = append(out, health.Finding{
			Code: "shared-ipfs-node", Severity: health.Warning,
			Title:  fmt.Sprintf("%d members use the same IPFS node", len(g.Members)),
			Detail: detail,
			Advice: "run a separate IPFS node for each member, or evict members that no longer exist: pinfold evict NAME",
		})
	}
	return out
}

func checkStatusReport(c *Cluster) []health.Finding {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.statusReportErr == nil {
		return nil
	}
	return []health.Finding{{
		Code: "report", Severity: health.Error,
		Title:  "this peer cannot report to the other members which pins it holds",
		Detail: c.statusReportErr.Error(),
		Advice: "check that the disk with pinfold's directory has free space and is writable (df, mount, dmesg)",
	}}
}

// checkUnsharedChanges warns an evicted peer if no other member has confirmed its latest
// pins.
func checkUnsharedChanges(c *Cluster) []health.Finding {
	if !c.isEvicted() || c.state.Summary().Count == 0 {
		return nil
	}
	shared := uint64(0)
	for id := range c.statusReports.Seqs() {
		if id != c.self {
			shared = max(shared, c.statusReports.Latest(id).Vector[c.self])
		}
	}
	c.history.reading.Lock()
	defer c.history.reading.Unlock()
	if c.history.progress.OwnPin <= shared {
		return nil
	}
	return []health.Finding{{
		Code: "unshared-pins", Severity: health.Warning,
		Title:  "the pins that you added last may exist only here",
		Detail: "the other members no longer accept changes from this peer",
		Advice: "before you leave, save the list of pins with `pinfold state export FILE`, and files that nobody else has with `pinfold get CID`",
	}}
}
