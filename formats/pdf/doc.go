// Package pdf signs PDF documents and checks their signatures.
//
// Signatures are PAdES baseline (ETSI EN 319 142-1): level B-B, and B-T when the server stamps them. A document is never
// rewritten. What a signature needs is appended (ISO 32000-1 §7.5.6), so existing signatures stay valid:
//
//	old bytes, untouched  │ changed page and form, signature with a gap, cross-references
//	└──────────────── hashed ─────────────────────┘└ not the gap ┘└────── hashed ───────┘
//
// The server gets only the hash and returns the CMS for the gap. For long-term validation, [AddDSS] adds validation data
// (B-LT) and [PrepareDocumentStamp] a stamp over all of it (B-LTA).
//
// The reader is strict where others repair: a file that two programs could read in two ways must not
// be signed. It decodes the structure only, never pages, images or fonts.
//
// [Format.Signatures] reports more than whether the signed bytes are the same. What was appended after a signature may change what readers
// see (https://pdf-insecurity.org), so each object that differs is evaluated: further signatures are fine, filled fields and annotations
// are reported, and everything else makes the signature fail.
package pdf
