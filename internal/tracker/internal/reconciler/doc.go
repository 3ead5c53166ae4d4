// Package reconciler makes the IPFS node and the ledger agree with what this peer should hold of a CID.
// Under the CID's lease, it collects the facts (inspect.go), lets a pure function choose an action
// (decide.go), and carries it out (reconciler.go).
//
// # Why a copy was deleted
//
// No other package unpins a copy. Each unpin needs a verdict of package deletion, and the log shows its
// reason at the level debug, as "unpinning". Unless another place is named, keepDepth in decide.go gets the verdict:
//
//   - "given up": the last pin was removed, and the time in the trash is over. With the cause FreshTrash, a
//     copy that is less than a day old, and on which nobody relies, does not wait for that; a rescue waits for
//     an hour, except with the cause Collection. An admin's request to empty the trash ends the policy's part
//     of that time, but not tracker.keep.
//   - "kept by others": the copy is not assigned to this peer, the grace period is over, and the holders
//     have confirmed theirs (checkExcess). With the cause Confirmed, the space was needed, so there is no grace period.
//     If a change of options has left only one holder, the time in the trash is over, too. With the cause
//     Elsewhere, the copy has never fitted, and another member has the data in its trash.
//   - "the owner says so": the person at this computer has emptied the trash, or has deleted unlisted
//     data (also DeleteUnlistedPin).
//   - "not a copy": the data was provisional, such as an import whose pin never came. Or it has just
//     arrived, and does not fit into the quota (useOurPin, unpinOversized, protect). Or a wrapper
//     has taken the pin's place (unpinPlain).
//
// A peer that leaves the cluster asks for the same verdicts in leaveVerdict.
package reconciler
