// Package egress guards the connections that the server opens because others named the host: a client that has a name
// validated, a setting that names a webhook. [Policy] says which addresses may be reached; [Guard] resolves a name once,
// checks every address that it has, and connects to exactly these, or hands the name to the company's proxy.
package egress
