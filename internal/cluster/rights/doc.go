// Package rights changes who may do what in a cluster: roles, the policy, the steward, invites, the shared
// secret, replacements and leaving. It stands on package members, which knows who is online. Package identity
// decides what the changes mean.
//
// A block here is one delta of the replicated state, whose entries take effect together. A peer is entitled
// if it has the right to be a member, also while it is absent or has left.
//
// Each job has its own type, and New builds them from the bottom up (rights.go).
//
// A change that a user asks for goes through Roles.Change. It first computes the result, so that the user can be
// asked about the guests who would drop out. One lock is held from that computation to the commit (change.go).
//
// An eviction needs a witness. Roles refuses one unless, for each item, a member who stays has confirmed it strictly
// and answers now, or the leavers lack it. In doubt, a leaver has the data, however long it has been silent
// (status.Reporter.OnlyOn). That includes removed pins. Of data that no member has ever had, a leaver holds only what
// it says or has reported, unless it has uploaded the item. Leaving needs such a witness too, and waits for the copies
// that can still move. One check, checkLeave in package daemon, serves the dry run and every way to leave.
//
// What a peer does without its user is in duties.go: it votes on absent members, confirms its own guests,
// becomes the steward when the old one hands over, and keeps the rendezvous key up to date.
//
// A member's new computer asks to replace the old one (newcomputers.go). A user's approval, called a
// yes, then makes several changes of rights at once (replace.go). An invite can contain that approval
// in advance (preapprovals.go).
package rights
