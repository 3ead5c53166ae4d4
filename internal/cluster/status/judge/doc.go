// Package judge gives each item its state, and the cluster its verdict. No other package makes either,
// and all views only print them. It is pure: it has no clock, store or network.
//
// Package status gathers the Facts about a CID, from which Item returns an Answer. List folds the
// answers for the rows of a list. Cluster weighs the counts of all states, the findings of the health
// checks, and the Proofs that these are current.
//
// Nothing that removes data may ask the judge. "Safe" counts the copies of guests and of members that
// are asleep, and can be old.
package judge

import "time"

// These limits separate the ordinary life of a cluster from trouble.
const (
	MaxOffline = 72 * time.Hour   // a member that is offline is still expected to make its copies
	MaxFailing = time.Hour        // the same for a member that is online, but fails or does not report
	MaxWaiting = 24 * time.Hour   // an item may wait without progress
	MaxLate    = 10 * time.Minute // a count or a report may be out of date
)
