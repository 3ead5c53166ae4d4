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
// A member's new computer asks for its place (newcomputers.go). One yes then stands for several changes of
// rights (replace.go), and an invite can give that yes in advance (promises.go).
package members
