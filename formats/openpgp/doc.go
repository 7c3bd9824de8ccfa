// Package openpgp signs files as OpenPGP does (RFC 9580): any file with a detached signature ([Detached]), indexes of an apt
// repository ([InRelease]), and the packages of Debian ([Deb]) and of Red Hat and SUSE ([RPM]).
//
// The key's side never sees the data. The file's side hashes it and sends the state of the hash function; the key's side
// ([Key]) hashes the trailer with its own time after it, has the key sign the result, and answers with a signature packet.
// Package pgptrailer is the part that also runs in the HSM worker.
//
// Signatures are of version 4, which every program of the last twenty years reads.
package openpgp
