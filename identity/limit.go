package identity

import "fmt"

// MaxMembers is the number of members from which a cluster invites and admits nobody. It is no
// rule of the state: both sides of a split can admit newcomers, and all of them stay members.
const MaxMembers = 128

// ErrFull means that a cluster has MaxMembers members, or more.
var ErrFull = fmt.Errorf("the cluster has reached its limit of %d members; more people can take part "+
	"in a linked cluster, or as volunteers", MaxMembers)
