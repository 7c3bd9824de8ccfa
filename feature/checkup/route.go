package checkup

import "time"

// Route leads from a profile, or a provisioner with one of its profiles, to the issuer that signs.
type Route struct {
	Profile     string
	Provisioner string // "": the profile itself
	Mount       string // a role of a PKI mount or a provisioner of devices, in words, in place of one of ACME
	Issuer      string
	Key         string // that it needs besides the issuer's, or ""
	Validity    time.Duration
	KeyAlone    bool      // there is no issuer, as with SSH
	RootsEnd    time.Time // of those that vouch for its devices; zero: it has none
	NoListener  bool      // its devices have certificates to show, and this node asks for none
	Requests    bool      // it certifies CSRs
	Shipped     bool      // the profile or provisioner is as it came with the program
	InUse       bool      // it is shipped and fails, and certificates that it gave are still valid
	Err         error     // why profile, provisioner and issuer do not fit together
}
