// Package jar signs Java archives, as in the JAR File Specification.
//
// Each file of an archive has its digest in the manifest, each section of the manifest has a digest in the signature file META-INF/NAME.SF,
// and that file is signed by a CMS beside it. So the server sees only the digest of the signature file.
//
// Signatures of others are kept; if signing would break them, it is refused. The option "name" (8 characters; by default SIGNER,
// with a number if that is taken) tells signers apart; it is not covered by the signature.
package jar
