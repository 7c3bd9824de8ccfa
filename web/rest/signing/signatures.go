// Package signing serves the routes that sign files, verify signatures and issue time-stamps.
//
// The permission to sign can be limited to keys, so every signing handler gets its order from [signing.Order.For].
package signing

import (
	"context"
	"crypto/x509"

	"chancery/admin"
	"chancery/formats/pdf"
	"chancery/formats/timestamp"
	"chancery/hsmstore/batching"
	"chancery/signing"
)

// TSA is the time-stamping authority.
type TSA interface {
	Stamp(ctx context.Context, r timestamp.Request, requester, client string) ([]byte, error)
	Policy() x509.OID
}

// Spool holds uploads while they are examined.
type Spool interface {
	// Keep receives a file for examination. Errors: *refusal.Error, signing.ErrDiskFull, ErrCutOff.
	Keep(u signing.Upload) (*signing.Spooled, error)
}

// OpenPGP exports a signing key for OpenPGP verifiers.
type OpenPGP interface {
	OpenPGPKey(ctx context.Context, name, requester string) ([]byte, error)
}

// Approvals is where officers decide. Access to a route decides nothing: only their signatures count.
type Approvals interface {
	Show(ctx context.Context, id string) (*admin.Approval, error)
}

// Signer signs files and remembers the signatures.
type Signer interface {
	// Sign returns a signature only once it is durable and in the audit log. Errors: signing.ErrNoKey, signing.ErrInProgress,
	// *refusal.Error, and the sentinels of audit and hsmstore.
	Sign(ctx context.Context, o signing.Order) (*signing.Signature, error)
	// SignTogether is Sign for bare digests whose signatures are not stored.
	SignTogether(ctx context.Context, o signing.Order, more [][]byte) ([]batching.Result, error)
	// Check reports whether Sign would do it, and whether officers must approve it first.
	Check(ctx context.Context, o signing.Order) (approval bool, err error)
	// File signs an uploaded file. Errors: as for Sign, and signing.ErrDiskFull, ErrCutOff.
	File(ctx context.Context, o signing.FileOrder, u signing.Upload) (*signing.SignedFile, error)
	// CheckUpload derives the statements of an uploaded file, and notes that it has. Errors: as for File.
	CheckUpload(ctx context.Context, o signing.CheckOrder, u signing.Upload) error
	// Validation returns long-term validation data: CAs and CRLs, as far as they belong to this CA.
	Validation(ctx context.Context, of []*x509.Certificate) (*pdf.Validation, error)
	// StampDocument returns a time-stamp over a document with signatures of a key. Errors: as for Sign.
	StampDocument(ctx context.Context, o signing.Order, over timestamp.Imprint) ([]byte, error)
}
