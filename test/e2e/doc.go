// Package e2e tests the assembled programs on real parts: SoftHSM tokens, SQLite and PostgreSQL, a browser. The tests of a
// single package are beside its code.
package e2e
