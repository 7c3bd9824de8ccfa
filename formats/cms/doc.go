// Package cms writes and reads CMS signatures (RFC 5652) with one signer: the shape that
// Authenticode, JAR, PDF and CAdES have in common.
//
// The package has no key. A signature is built in three steps, so that a remote key signs exactly the bytes that were built here:
//
//	draft, err := cms.New(frame, hash, chain, now)  // the frame comes from a format
//	signature  := … the key signs draft.Message(), hashed with hash, or with ML-DSA as it is (RFC 9882) …
//	signed, err := draft.Finish(signature)          // verified once before it is returned
//	signed.Stamp(token)                             // if a time-stamp over signed.Value is wanted
//	file.Embed(w, signed.DER())
//
// [Parse] and [SignedData.Verify] read third-party signatures too, including signatures in BER.
package cms
