// Package setup turns "a key for this program" into one request: the key with its backup, the policy and the credential. It does
// the same for a provisioner with its keys. The features say what each use takes, in the words of package feature/connect.
//
// [Service.Plan] works out what the options require on this server. A request must equal that plan when it is made and when it runs, so it
// never overwrites a policy that has changed since, and never sets anything up for a feature that was turned off. The requester makes the
// program's API token and sends only its digest: no secret waits on the server for the vote.
package setup
