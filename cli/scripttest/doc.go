// Package scripttest tests the output and the exit codes of commands, with scripts that
// start real daemons.
package scripttest
