//go:build !unix

package ipfsclient

func newDiskSyncer(*Client) func() { return func() {} }
