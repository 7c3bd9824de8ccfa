// Package server assembles the CA from its parts, by hand and in order, and runs it.
//
// There are four entry points: [Init], [Serve], [Restore] and [DevCA]. A server has three stages, each made from the previous stage. The
// storage (storage.go) is the database, the audit log and the HSM cluster, with whatever a crash left open closed. The open CA (openca.go)
// can sign and record. The serving CA (serving.go) adds the approvals service, the features, the console and the API, and runs the
// background work.
//
// The features are listed in features.go. Each has a file of its name, which builds its services and names its adapters.
//
// A restore is a genesis of its own. Entry 0 names the predecessor's last checkpoint. The officers' signed approval is recorded with every
// signature and with the predecessor's entry 0, so audit verify relies only on the predecessor's id, which it prints. Keys get restore
// entries in place of generation entries, issuers keep their certificates, and CRL numbers start from the clock. A last entry says that
// everything was carried over, with the number of revocations, and commits with the row that lets the CA start; without it nothing accepts
// the audit log. Before that the token records the signed approval's nonce, so no crash leaves a signed approval that works twice. Earlier
// certificates have no rows: to revoke one, its own bytes, signed by an issuer's key, stand in for the row.
package server
