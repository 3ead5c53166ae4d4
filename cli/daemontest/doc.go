// Package daemontest tests commands against a running peer: its start, its tokens, nginx in
// front of it, and what it says when Kubo does not work.
package daemontest
