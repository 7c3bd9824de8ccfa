// Package features lists what the features declare, for the server and the command line. It is the one place that names them all.
package features

import (
	"chancery/acme"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/kms"
	"chancery/signing"
	"chancery/sshca"
)

// All returns every feature of the program, whether a server has it on or not.
func All() feature.List {
	return feature.List{
		acme.Feature(),
		signing.Feature(),
		kms.Feature(),
		devices.Feature(),
		sshca.Feature(),
		mounts.Feature(),
	}
}
