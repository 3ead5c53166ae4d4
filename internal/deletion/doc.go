// Package deletion decides whether a peer may delete data.
//
// A peer deletes data that it keeps for the cluster for one of three reasons, and for no other:
//
//   - The cluster has given it up, and the holder's own time has passed. For fresh trash, that time
//     ends when its space is needed, but for a rescue only after an hour.
//   - Others keep it, and have shown that they can read it.
//   - The person at this computer says so.
//
// Every unpin and every garbage collection asks Decide first. internal/tracker/internal/retention finds out the facts.
//
// The facts are strict, so that no single member or clock can delete the last copy:
//
//   - Only confirmed members count as holders, never guests (internal/tracker/internal/holders/guests.go).
//   - The thief of an admin's key can confirm its own keys. So for a while, an older copy needs one
//     holder who is neither a newcomer nor the admin of one (internal/tracker/internal/holders/newcomers.go).
//   - A missing pin is not a removed pin. If the state lacks the heads that the ledger has stored, or
//     if a pin vanishes with a downloaded snapshot, the copy is unlisted (internal/tracker/internal/trash/unlisted.go).
//   - Trash is fresh only if the copy is less than a day old, was never confirmed to another member,
//     and was not on the disk before its pin (internal/tracker/internal/reclaimer/freshtrash.go). Its pins
//     must have expired, or their only adder must have removed them (internal/tracker/internal/trash/removals.go).
//   - Garbage is what a fetch or an import has left that never counted as a copy. On Kubo, pinfold
//     starts no collection while a copy is damaged (internal/tracker/internal/reclaimer/garbage.go).
//
// The time in the trash is the longer one of the policy's trash and the peer's own tracker.keep, which counts only
// while the peer runs. So a wrong clock empties no trash, and neither does a stolen admin key. A change that leaves
// one holder counts as a removal, and can be undone.
//
// A member that is giving up a copy no longer confirms it, so two members never rely on each other. The last copy
// outside a household waits for a holder outside it, unless all of those refuse or are absent. It never gives way
// to an add.
//
// Package history undoes the removals of a former writer that arrive late, and keeps the old value of a
// pin that a change has weakened.
package deletion
