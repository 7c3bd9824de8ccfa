// Package responder answers OCSP requests (RFC 6960, RFC 5019). Anyone may send them, so it limits what they can make an HSM
// sign.
//
// # Cached responses
//
// A response follows the committed rows, and no node needs to be notified of a revocation. A cached response is served for two
// seconds. Then the rows are read again, by one lookup of a primary key, and if they are unchanged it is served for two more. So
// a node that cannot reach the database stops saying "good". While a node has a cached response that says "revoked", other than
// for a hold, it refuses to replace that with "good": the database must have been rolled back.
//
// Every signature is made under an intent, the audit log's write-ahead entry (package hsmstore), and every response is parsed back before
// it is sent.
//
// # Pre-signed responses
//
// An issuer can have responses signed in advance, in batches. A batch has one intent, whose hash is the root of a Merkle tree
// over all messages, and one done entry with the roots over signatures and responses. Under that intent package hsmstore signs
// each message once and nothing else; verifiers check the attempts against the size of the batch. The responses commit with the
// done entry, so a crash before that only causes the batch to be made again.
//
// One signature over a list of certificates would be cheaper still, but clients such as Go's reject that unless they know which
// certificate to look for, and one revocation would void the response for all the others. Only "good" responses are stored, and
// they count only while the rows agree, so a revocation has nothing to delete.
//
// # Where to begin
//
// Read [Responder.OCSP] in responder.go, and follow it to Responder.confirmOCSP. request.go parses, answer.go encodes and reads
// back, and batch.go signs in advance.
package responder
