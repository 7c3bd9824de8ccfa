// Package interop tests the assembled programs with those of others and with earlier releases: ACME clients, signature
// verifiers, PKCS#11 modules and their users, users of a KMS, and packages. It is the second lane of make test-all.
package interop
