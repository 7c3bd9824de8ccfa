// Package backup writes, verifies and rehearses the manifests from which a CA can be restored.
//
// Package hsmstore wraps keys to a recipient, a token outside the cluster. A manifest ([Document]) is everything else that a restore needs
// besides that token and the officers: the wrapped keys, the issuers with their newest CRLs, blocked keys, the user lists, policies and
// service accounts ([Access]), and a list for each feature that declares a [feature.ManifestMember].
//
// Its SHA-256 is recorded in the audit log, and the proof of that entry is stored beside it, so [Open] verifies it from its bytes alone.
// Anyone who holds the files could build another audit log with other officers around the same keys, so users keep the audit log's id
// separately ([Manifest.CheckLedger]).
//
// [Service] makes manifests in the running server, on request and daily. [Rehearse] proves at another site that every key
// can be unwrapped. The restore itself starts a new CA and is in package server.
package backup
