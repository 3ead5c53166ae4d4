// Package gateway gives the cluster's files to readers who do not run pinfold. It reads the
// blocks from whichever member has them. A reader cannot make a member write to disk, search the
// public network, or exceed its upload limit.
package gateway
