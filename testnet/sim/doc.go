// Package sim simulates clusters in one process and in virtual time (testing/synctest). The peers
// run pinfold's real code. A test injects faults, and an oracle works out for itself what must be
// true afterwards.
//
// The package itself is only [MemoryNetwork], which the tests of other packages use, too. The four
// simulations are in its test files, which this text names without "_test.go".
//
// # Do the peers agree?
//
// TestScenarios runs only crdtstate and gossip, over simulated UDP that can lose and delay packets.
// A seed gives the steps: pins, unpins, partitions, crashes, wrong clocks, and members that join or
// go. TestScenariosWithCompaction adds compactions. At the end the network heals, and then:
//
//   - All peers have the same pins, and assign them to the same holders (checks).
//   - An acknowledged pin exists until a peer that has seen it removes it. A write may be lost only
//     if it was not acknowledged, or if its author was removed before it spread (oracle).
//   - The deltas form a valid graph, when they are decoded without crdtstate (history).
//   - A naive merge of the deltas gives the same pins, unless the history was compacted (replay).
//   - A new state that gets the snapshot, and the deltas in a random order, is the same (rebuild).
//
// The file scenario draws the steps, and simulation runs them. The peers are in cluster and crash,
// and their network is in packetnetwork.
//
// # Is the data safe?
//
// TestDataIsSafe and the other tests in the files data* run whole daemons with fake IPFS nodes on a
// MemoryNetwork (dataworld). Members run out of space, directories go back in time, and nodes fail or
// lose blocks. The oracle sees what each node stores, fetches and deletes. A failure begins with the
// name of its check:
//
//   - deletion: a peer deletes a wanted copy only if enough other members have one (datachecks).
//   - quota: a fetched copy fits into what the member lends (datachecks).
//   - count: a peer counts only copies that the members have had (datachecks).
//   - minimum: after the last fault, what has survived gets its copies if there is room (datachecks).
//   - readable: if a split item is said to have its copies, all its blocks exist (datasplitchecks).
//   - remnant: a peer gives up a block of an item with holes only if enough others keep it (dataremnants).
//   - truth: each count is compared with the result of losing every set of members (datatruth).
//   - exact: once nothing moves, each view counts all copies of a whole file that pinfold keeps (datacounts).
//   - steady: a join, a drain or a change that moves no data leaves safe items safe or unknown (datasteady).
//
// The members use badger and pebble in turn, and the seed chooses who begins.
//
// # Does work go on during a fault?
//
// TestWorkGoesOnWhileFaultsLast (liveness) stops such a life at a random step, adds a partition or
// stops a member, and heals nothing. Through each front end (livenessfrontends), each running member
// must then add, pin, list, read and remove, with a minute for each request. Each side must make as
// many copies as it has space for, up to the minimum. A member that is full, may not sign, or has no
// working disk or node may refuse, but must say why. Shards, and requests for the minimum of copies,
// may wait, but must say for whom.
//
// # Do the features work together?
//
// TestEveryKindSurvivesEveryEvent (crossed) uses the same daemons. It takes each kind of data of
// package kindtest through each event that suits it (crossedevents, crossedtrouble and
// crossedvolunteers). Such a pair is a cell, and only a few cells run by default. The oracle counts
// the blocks on the nodes (placement, crossedoracle). From them and from what the test did, it derives what the
// members must say (crossedtruth), and compares that with every view (crossedviews).
//
// Most other files use one of the two kinds of peers for one subject, such as the rights in a group
// (admins, seize, smallgroups* and steward*) or the traffic of idle peers (traffic).
//
// # Repeating a failure
//
// The name of the failed subtest has the seed or the cell:
//
//	go test ./testnet/sim -run 'TestScenarios$' -seed 7
//	go test ./testnet/sim -run TestDataIsSafe -data.from 7 -data.seeds 1 -data.log
//	go test -tags secondtier ./testnet/sim -run EveryKind/path-whole-holes,drains -crossed.all
//
// Add -tags secondtier for a test of the second tier. "./test --search" prints its own command for
// each failure. A seed fixes the test's random numbers, but not the order of goroutines. So a failure
// may need many runs to return: add -count.
//
// A failed test of whole daemons prints what it did, with the virtual times. A failed scenario of
// the first simulation prints its steps, and then tries to fail with fewer (shrink). It writes those
// to testdata/failed-*.txt. That file is for people: no test reads it back.
//
// Other modules must not rely on this package. It can change with any version.
package sim
