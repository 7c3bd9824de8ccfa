// Package api holds the request and response types of the REST API, which web/openapi.yaml describes. The server encodes them
// and the command line decodes them, so the two cannot drift apart. It has no behaviour. The types of the signing routes are
// in package signapi.
package api
