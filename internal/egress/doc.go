// Package egress is the one place from which Chancery connects to other hosts.
//
// A server, or a command that reads its configuration file, has one [Network]: the proxy, the trusted roots and its own listeners. Each
// feature gets a [Guard] of it, which resolves a name once, checks every address by a [Policy], and connects to exactly these addresses, or
// hands the name to the proxy. A command that a user points at a server connects as a [Command]. What is neither HTTP nor restricted
// further uses [Dial].
//
// ACME validation is stricter, because strangers name its hosts. Package acme/validation has a [Policy] of its own, asks its own
// resolvers, uses no proxy, and passes only the addresses that it has checked to [Dial]. The few other exceptions are listed in
// test/structure/egress_test.go, which refuses a client, dialer or TLS configuration anywhere else.
package egress
