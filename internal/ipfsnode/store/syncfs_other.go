//go:build !linux

package store

const syncEachBlock = true

func syncFilesystem(string) error { return nil }
