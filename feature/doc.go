// Package feature is the vocabulary in which a feature says what it is.
//
// A feature is something that a CA can do without: ACME, signing, encryption, devices, SSH and Vault's API. Each has one domain folder
// with a file feature.go, which returns up to three plain values. Its [Declaration] needs no server, so the command line reads it too.
// Its [Stored] is bound to a database, and its [Running] to the services of a server.
//
// What spans features, such as recovery, health or the officers' requests, loops over these values and names no feature. Nothing
// registers itself: package cmd/features lists the declarations in one slice, and the server builds the features from another.
//
// Three things stay central, because an auditor must read each as a whole: the tables of the ledger's operations and fields, the checks
// of the worker that signs, and the second verifier.
package feature
