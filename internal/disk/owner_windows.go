package disk

// Owner returns false, because Windows has no numbers for its users.
func Owner(string) (uid int, known bool) { return 0, false }
