// Package acme is Chancery's ACME server (RFC 8555), through which machines get certificates without human involvement.
//
// An account is a key. Its holder orders a certificate for some names, proves
// control of each name by a challenge, and finalizes the order with a CSR:
//
//	newAccount → newOrder → challenge … validation → finalize → certificate
//
// Every request is a JWS that names its URL and spends a nonce (jws.go, nonce.go). Every change of state is a projection with
// a compare-and-swap (projections.go), durable before the response is sent. So races between requests are settled by the
// database and not by a lock in this process, and after a crash the server continues from any state: challenges in
// "processing" are validated again, orders in "processing" are issued again from the stored CSR under a new serial (run.go).
//
// The state machine is a table of transitions in lifecycle.go, from which dbstore/acme builds its statements. A
// random-walk test checks the database against an independently written model.
//
// A [Provisioner] defines what its clients get: profiles, names, challenges, limits. Provisioners are policies, reloaded when
// they change. Each has its own directory under /acme/NAME/ and its own accounts: the same key is a different account with
// another provisioner, and no URL leads from one to another (directory.go builds all URLs). Package validation proves control
// of names; proof.go decides which challenge can prove what. A name needs no challenge if the officers have pre-approved it
// in a [Group]; an account's group comes from the external account key ([Binding]) that it was created with.
//
// A provisioner with an [Attestation] certifies devices instead of hosts (devices.go). Its one challenge, device-attest-01, is
// decided within the request that answers it (attestation.go, package attest), and binds the order to the attested key.
//
// Anyone who can reach the server may create an account, so resource use is bounded: open orders and their names by an exact
// count per account ([CreateOrder]), activity per hour or day by buckets (limit.go), and validations per account and per
// address (dispatch.go). Failed orders are deleted after a while (purge.go). Until then inspect.go reports why they failed.
//
// The package speaks HTTP with net/http and knows neither SQL nor HSMs: it asks
// an [Authority] for certificates, hands its projections to a [Ledger], and reads
// through a [Storage].
//
// Preapproved authorizations are never reused, and policy and CAA are checked again at issuance, so a permission withdrawn in
// the meantime no longer applies. Clients see why a validation failed but not its steps, which would reveal the operator's
// network. An administrator sees both, and can retry a challenge without changing anything.
//
// A rate limit bucket is one row, shared by all nodes, holding the time when it is full again. Nothing is counted, and an
// exhausted bucket is detected by a read, so a refusal costs no write.
package acme
