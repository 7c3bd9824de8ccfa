//go:build failpoint

package server

// The machines that run tests often have no time service, and a production server would make no timestamps there.
func init() { synchronized = func() error { return nil } }
