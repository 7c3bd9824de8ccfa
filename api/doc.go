// Package api declares the operations of the REST API, and their request and response types. An [Operation] has its method, path and
// permission in one place. The server's routes, the command line's requests and the OpenAPI document all follow from it.
//
// This package imports nothing of the CA, so that every client can use it and a change elsewhere does not recompile its importers.
// An operation whose bodies contain the types of another layer is declared in that layer: in adminapi, hsmapi, opsapi, and the
// features' packages acmeapi, kmsapi, signapi and sshapi.
package api
