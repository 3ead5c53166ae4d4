// Package volunteer lets strangers keep parts of a cluster's published list. It has both sides.
//
// A Follower runs at the volunteer, usually in a cluster of its own. Each pass finds the newest list
// (pass.go), compares it with the own pins (inventory.go), chooses units (choose.go), and changes the
// pins (plan.go). The tracker fetches these like any others.
//
// Once a day, the volunteer tells the publisher which units it claims, and learns which ones nobody
// claims (checkin.go). A stranger can invent a copy, but not a gap, so only gaps move data.
//
// The package guarantees:
//
//   - A list that is missing or unreadable changes nothing at a volunteer.
//   - What leaves the share follows the rule for all sources; see follow.HighWaterMarks.
//   - A volunteer gives up data only while most of its share has arrived; see arrival.
//   - What volunteers report never counts as a copy.
package volunteer
