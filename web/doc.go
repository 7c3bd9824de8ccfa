// Package web is the HTTP server: the first component that a browser, a REST or ACME client, or a TLS library fetching a CRL meets.
//
// There are three listeners ([Listener]). The HTTPS listener has ACME, the REST API, the audit log's checkpoint and the web pages. The
// admin listener has the same API for client certificates. The plain HTTP listener has what is needed before TLS can work and carries its
// own signature: CRLs, OCSP responses, issuer certificates and roots (RFC 5280 §4.2.1.13, §4.2.2.1). It accepts no token.
//
// Every request gets an id of our own, headers that forbid browsers everything we do not need, a check of its method and origin, and a log
// line without query or token (headers.go). Then the HTTP server finds out who is asking (identity.go) and checks the one permission that
// the route names (access.go). A route that names none stops the start, and a route that openapi.yaml does not describe fails a test.
//
// The routes themselves are in the packages below this package: package rest has the routes of every CA, and each feature has a package.
// Each provides a [Handlers], and [New] takes the list. Handlers decide nothing about certificates. They read bodies strictly ([ReadJSON])
// and return errors, which become problem documents in one place (failure.go, package problem). ACME and the console answer their own
// errors and set their own limits; they are only mounted here.
//
// X-Forwarded-For, X-Forwarded-Host and X-Request-Id are never trusted. URLs in responses come from the configuration.
package web
