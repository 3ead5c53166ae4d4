// Package commands contains only tests. They run pinfold's commands against real peers, and
// check what the commands do and say: at the first start, with hostile folders, with a full
// disk, behind nginx, and when Kubo does not work.
//
// processes_test.go runs the peers of `pinfold testnet`, kills them and cuts their network.
//
// The scripts in testdata/scripts check the output and the exit codes of commands. The one in
// testdata/program belongs to the first tier: two peers, an invite, a folder, a kill, and get.
// Those in testdata/released run a cluster of this program and the released one.
//
// TestGuides runs the commands of the README and of the guides for everyday tasks, as they are
// written there, with real peers and a real Kubo. The commands of a document run from top to
// bottom in a shell, and each must succeed. A new command or guide needs no change here, unless
// it needs something first (see scenes) or cannot run in a test (see notRun).
//
// Other modules must not rely on this package. It can change with any version.
package commands
