//go:build unix

package datadir

// accessList returns no list, because the mode of each file protects it.
func accessList(string) (string, error) { return "", nil }

func restrictToUser(string) error { return nil }
