//go:build !linux

package store

const syncEachBlock = true

func syncBlocks(string, []string) error { return nil }
