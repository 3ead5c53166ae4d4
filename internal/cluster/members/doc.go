// Package members knows the members of this peer's cluster: who is online, and what each one
// has last reported. It sends requests to them, and changes the membership and the policy.
//
// Every request to another member has a timeout. Only this package writes this peer's member
// record.
//
// All changes of rights go through Change. It first computes the result, so that the user can be asked
// about the guests who would drop out. What a peer does without its user is in duties.go: it confirms
// its own newcomers, and becomes the steward when the old one hands over.
//
// A member's new computer asks to replace the old one (newcomputers.go). A user's approval, called a
// yes, then makes several changes of rights at once (replace.go). An invite can contain that approval
// in advance (preapprovals.go).
package members
