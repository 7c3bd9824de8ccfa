// Package setup turns "a key for this program" into one request: the key with its backup, the policy and the credential. It
// does the same for a build that signs, for the ACME clients of a new provisioner, and for a provisioner of devices with its SCEP key.
//
// [Service.Plan] works out what a wish takes on this server. A request must equal that plan when it is made and when it runs, so
// it never overwrites a policy that has changed since. The requester makes the program's API token and sends only its digest:
// no secret waits on the server for the vote. [Site] writes the lines that the program's operator pastes.
package setup
