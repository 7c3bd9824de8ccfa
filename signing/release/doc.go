// Package release describes files that are signed under one approval, and lets anybody who has the files check that description.
//
// A signature is made from a statement (package formats), which the requester writes. Most formats cannot tie a statement's digest to the
// SHA-256 of the file, so a dishonest requester could show one file and have another signed. The remedy is that somebody else derives the
// statement again. A [Recipe] holds all that this needs besides the file, and [Recipe.Check] does it. The client, the server and an
// approver's command line run the same code, and none of it reaches a key, a database or the network.
//
// A package whose content is signed first has no statement until those signatures exist. A [List] therefore has the SHA-256 of the
// unsigned package, and [Recipe.Rebuild] makes the same signed content from it on the client and on the server.
//
// The files of a Debian upload (.dsc, .buildinfo and .changes) need one approval each, because each depends on the signature before it.
// For the later two, an approver needs the requester's copy with its corrected checksums. An approver who checks a PDF draws its
// visible signature again and must arrive at the same bytes, so both sides need the same release of Chancery.
package release
