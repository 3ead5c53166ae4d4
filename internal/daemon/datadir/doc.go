// Package datadir knows the files in a peer's data directory, and the directories of all peers of
// a computer. It starts nothing and uses no network, so commands can use it while no peer runs.
//
//   - dir.go lists the files and locks the directory, and format.go checks and upgrades its format.
//   - cluster.go, invite.go and addresses.go have the files of the peer's cluster, and key.go its key.
//   - settings.go loads and changes the peer's settings, and choices.go keeps those that pinfold has chosen.
//   - owner.go refuses the files of other users.
//   - home.go finds the peers of the computer, and further.go prepares one for a further cluster.
//
// After a crash, a cluster's directory exists either completely or not at all. A directory in a
// format that this version does not know is never changed.
package datadir
