// Package judge gives each item its state, and the cluster its verdict. No other package makes either,
// and all views only print them. It is pure: it has no clock, store or network.
//
// Package status gathers the Facts about a CID, from which Item returns an Answer. List folds the
// answers for the rows of a list. Cluster weighs the counts of all states, the findings of the health
// checks, and the Proofs that these are current.
//
// An item is safe if all of it has its minimum of copies, and one of them is online. If it is safe only with surplus
// copies, as during a drain, it is moving. An alias has the worst state of its folder blocks and its target. Data that
// nobody finds is lost if a member has ever had it (pinset.EverHad), and otherwise only not found.
//
// Copies stop counting when their member is evicted or removed, has left, has been away too long, is presumed replaced,
// has no disk, or fails a challenge. A report lists each missing pin, with a reason that every view prints.
//
// States and the verdict are unknown until something proves more. The verdict ok needs three proofs: the count is
// current and this peer hears the others; every check has run; and every member is offline or has a current report.
// While a count is slow, items keep their states for up to MaxLate, unless an event can have made them unsafe.
//
// Package health makes each finding pending, firing, hidden by its cause, or muted. Neither the states of items nor
// deletions depend on that. TestOnlyTheJudgeMakesAnswers in internal/repotest and TestAlarmsCanBeBelieved in
// testnet/peers guard the judge.
//
// Nothing that removes data or admits a stranger may ask the judge. "Safe" counts the copies of guests and of
// members that are asleep, and can be old.
package judge

import "time"

// These limits separate the ordinary life of a cluster from trouble.
const (
	MaxOffline = 72 * time.Hour   // a member that is offline is still expected to make its copies
	MaxFailing = time.Hour        // the same for a member that is online, but fails or does not report
	MaxWaiting = 24 * time.Hour   // an item may wait without progress
	MaxLate    = 10 * time.Minute // a count or a report may be out of date
)
