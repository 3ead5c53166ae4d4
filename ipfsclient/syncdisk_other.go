//go:build !unix

package ipfsclient

func newDiskSyncer(string) func() { return func() {} }
