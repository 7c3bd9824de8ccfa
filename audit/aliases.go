package audit

import (
	"crypto/x509"

	"chancery/audit/base"
	"chancery/internal/plaintext"
)

// Package base declares and documents what the HSM processes share with the audit log. These are the same names for all other code.

// The types of package base.
type (
	LedgerID   = base.LedgerID
	Checkpoint = base.Checkpoint
	Purpose    = base.Purpose
	Electorate = base.Electorate
)

// NoIndex is [base.NoIndex].
const NoIndex = base.NoIndex

// The purposes of keys.
const (
	PurposeIssuer     = base.PurposeIssuer
	PurposeOCSP       = base.PurposeOCSP
	PurposeCheckpoint = base.PurposeCheckpoint
	PurposeCode       = base.PurposeCode
	PurposeDocument   = base.PurposeDocument
	PurposeTimestamp  = base.PurposeTimestamp
	PurposeProbe      = base.PurposeProbe
	PurposeSecret     = base.PurposeSecret
	PurposeOpenPGP    = base.PurposeOpenPGP
	PurposeDigest     = base.PurposeDigest
	PurposeEncryption = base.PurposeEncryption
	PurposeDecrypt    = base.PurposeDecrypt
	PurposeEnvelope   = base.PurposeEnvelope
	PurposeSSHUser    = base.PurposeSSHUser
	PurposeSSHHost    = base.PurposeSSHHost
)

// ParsePurpose is [base.ParsePurpose].
func ParsePurpose(s string) (Purpose, error) { return base.ParsePurpose(s) }

// Digest is [base.Digest].
func Digest(name string, x []byte) [32]byte { return base.Digest(name, x) }

// Text is [plaintext.Normalize].
func Text(s string, max int) string { return plaintext.Normalize(s, max) }

// BatchRoot is [base.BatchRoot].
func BatchRoot(items [][]byte) [32]byte { return base.BatchRoot(items) }

// IsDiskFull is [base.IsDiskFull].
func IsDiskFull(err error) bool { return base.IsDiskFull(err) }

// Origin is [base.Origin].
func Origin(domain string, id LedgerID) string { return base.Origin(domain, id) }

// ParseCheckpoint is [base.ParseCheckpoint].
func ParseCheckpoint(text string) (Checkpoint, error) { return base.ParseCheckpoint(text) }

// AnyShard is [base.AnyShard].
const AnyShard = base.AnyShard

// ShardOf is [base.ShardOf].
func ShardOf(c *x509.Certificate) uint64 { return base.ShardOf(c) }

// ShardOfCRL is [base.ShardOfCRL].
func ShardOfCRL(l *x509.RevocationList) (shard uint64, named bool) { return base.ShardOfCRL(l) }
