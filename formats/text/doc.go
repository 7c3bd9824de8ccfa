// Package text signs files by way of a text that says what is signed, with the plain signature of the key's algorithm over
// it: [SSH] as used by ssh-keygen and git, [JWS], [COSE], [XML] documents, and statements about builds, as a [DSSE] envelope
// or as a bundle that cosign reads ([Sigstore]).
//
// SSH and XML sign the digest of a file of any size. The others sign the file itself, which goes to the
// server as part of the statement and so is small.
//
// Package signedtext defines the texts. Signatures appear in the file of the format, not in the signed file.
package text
