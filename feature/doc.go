// Package feature is the vocabulary in which a feature says what it is.
//
// A feature is something that a CA can do without; [Names] lists them. Each has one domain folder with a file feature.go, which returns
// up to three plain values. Its [Declaration] needs no server, so the command line reads it too. Its [Stored] is bound to a database,
// and its [Running] to the services of a server. Read these three types first: all else here is the type of one of their fields.
//
// The types for policies, purposes of keys and manifests are in this package. Larger subjects have their own packages below it: request for
// what officers vote on, connect for setting up a program, recoverypolicy for recovery, lineage for leaked credentials, and healthcheck for
// health.
//
// What spans features, such as recovery, health or the officers' requests, loops over these values and imports no feature. Nothing
// registers itself: package cmd/features lists the declarations in one slice, and the server builds the features from another.
//
// A [Set] says which features a server has on. A feature that is off is still declared and built, so its data is backed up and recovered,
// and what it has issued can be revoked. But its routes refuse, its loops do not run, and nothing new is set up for it.
//
// Three things stay central, because an auditor must read each as a whole: the tables of the audit log's operations and fields, the checks
// of the worker that signs, and the second verifier.
package feature
