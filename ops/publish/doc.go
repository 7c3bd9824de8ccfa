// Package publish copies what issuers publish (CRLs, RFC 5280 §5) to hosts that serve it in this server's place: by HTTP PUT,
// into a bucket, into a folder.
//
// There is one job (package jobs) for each target and issuer, which a new CRL enqueues in the transaction that records it. So no two nodes
// send to the same place at the same time, and a job always sends what is newest when it runs: an older number never comes after a newer
// number.
package publish
