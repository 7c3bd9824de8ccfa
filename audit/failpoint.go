package audit

// AtFailpoint is called at every [Failpoint]. It is nil unless the program was built with the tag failpoint, for the crash tests.
// The build tag is on a file of the program and not of this package, so that tests and other builds share their compiled
// packages.
var AtFailpoint func(name string)

// Failpoint marks a place between two durable steps, where the crash tests end the process.
func Failpoint(name string) {
	if AtFailpoint != nil {
		AtFailpoint(name)
	}
}
