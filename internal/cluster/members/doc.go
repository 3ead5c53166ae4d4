// Package members knows the presence of the members of this peer's cluster: who is a member, who is
// online, and what each one has last reported. It also sends requests to them. It changes no
// rights; package rights does that.
//
// Every request to another member has a timeout. Only Record writes this peer's member record.
package members
