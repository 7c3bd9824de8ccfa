//go:build !linux

package folder

// syncsAtOnce is false, because these systems have no call that syncs a whole file system and waits for it.
const syncsAtOnce = false

func syncAll(string) error { return nil }
