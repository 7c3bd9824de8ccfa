// Package formats describes the files that are signed: programs, archives, packages and documents.
//
// The package has no key. Signing a file takes two machines, and each has its half of a [Format]:
//
//	where the file is                         where the key is
//	Prepare: hash what is signed   ─Statement→  Frame: what exactly the key must sign
//	Embed: put the signature in    ←signature─  (package signing: policy, door, time-stamp)
//
// So nothing large is uploaded, and yet the server decides what a signature says: the bytes that the key signs are built
// there, from a few fields that each format checks. The client program and the server use the same code; neither half reaches
// a key, a database or the network.
//
// Each family of formats has a folder of its own: authenticode, pdf, openpgp … Package registry has
// the list.
package formats
