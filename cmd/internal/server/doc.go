// Package server assembles the CA from its parts, by hand and in order, and runs it.
//
// There are four ways in: [Init], [Serve], [Restore] and [DevCA]. All open the database, the ledger and the HSM cluster,
// close what a crash left open, and build the authority (server.go). Serving adds ACME, signing, the officers' board, the
// console and the API, and starts the background loops (serve.go). On shutdown the HTTP edge drains first, so that a request
// in flight still finds everything it needs.
//
// A restore is a genesis of its own. Entry 0 names the predecessor's last checkpoint. The officers' warrant is recorded with
// every signature and with the predecessor's entry 0, so audit verify relies only on the predecessor's id, which it prints.
// Keys get restore entries in place of generation entries, issuers keep their certificates, and CRL numbers start from the
// clock. A last entry says that everything was carried over, with the number of revocations, and commits with the row that
// lets the CA start; without it nothing accepts the ledger. Before that the token records the warrant's nonce, so no crash
// leaves a warrant that works twice. Earlier certificates have no rows: to revoke one, its own bytes, signed by an issuer's
// key, stand in for the row.
package server
