// Package longtest runs five peers for a long time, and checks that they leak nothing and lose
// nothing. The run needs Linux, and starts only with the flag -long:
//
//	go test -tags secondtier ./testnet/longtest -v -timeout 0 -long 1h -long.out "$PWD/long-run"
//
// # What happens
//
// Each peer is a process that lends 80 MB. p1 and p2 use a real Kubo each, and the others use the
// embedded node. The run does not measure or restart Kubo, and never separates the two Kubos.
//
//   - Adds, removals and reads go to random peers, every few seconds. The cluster keeps 60 files,
//     15 folders, three split pins, three pins with the code 3+2, and one file of 42 MB that pinfold
//     splits by itself. The items grow in number for 20 minutes. Then each add comes with a removal.
//   - p1 and p3 follow a folder each, in which files keep changing. Now and then, a peer collects
//     its garbage.
//   - Every two minutes, a fault begins and lasts 40 seconds. In one round, p4 and p5 are cut off,
//     p5 is killed, p2 is stopped, p3 is cut off, and p2 is killed.
//
// An operation may fail during a fault. Adds and removals are repeated until they succeed. A read
// must never return other data.
//
// # The rules
//
// Every 15 seconds, the test reads the metrics of each peer. It compares the median of minutes 20 to
// 30 with that of minutes 50 to 60. A restart would hide a leak, so the first two rules apply to p1,
// p3 and p4, which run all the time.
//
//  1. Goroutines and open files, without the tables of the databases, grow by less than 5 %, or by
//     less than three. Sockets grow by less than two for each other member.
//  2. The live heap after the latest garbage collection, and the resident memory, each grow by less
//     than 20 %.
//  3. At the end, all peers list the same pins, with enough copies. All collect their garbage. Then
//     `get --all` on each peer must give exactly the files that were added and not removed.
//
// Some growth is no leak. The databases write their first tables during the hour, and keep them open.
// After a fault, a peer can have the listener of a tunnel for each other member, and a second
// connection to it. Connections to Kubo close three seconds after a burst of work. Resident memory
// rises with the number of changes until the buffers of the databases are full, because a page
// becomes resident only when it is first written. The history of removed items grows until it has
// 100,000 removals, which no run reaches.
//
// # Find a leak
//
// The directory of -long.out gets the samples as they come, and later the plot and the logs. It also
// gets the open files and the profiles of each peer, from the end of the warm-up and of the run:
//
//	go tool pprof -top -base long-run/p3-start.heap long-run/p3-end.heap
//	go tool pprof -top -base long-run/p3-start.goroutine long-run/p3-end.goroutine
//
// Other modules must not rely on this package. It can change with any version.
package longtest
