// Package c14n writes XML documents in canonical form (Canonical XML 1.0, without comments), which is what XML signatures
// cover.
//
// A document is read once, character by character, in little memory, and strictly: what two programs could read in two ways
// is refused, since the signature would then be valid for both. So there is no DOCTYPE, no encoding but UTF-8, no comment or
// CDATA in the middle of a text, and at most one signature, at the end.
package c14n
