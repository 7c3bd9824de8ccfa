package audit

import (
	"crypto/x509"

	"chancery/audit/logformat"
	"chancery/internal/plaintext"
)

// Package logformat declares and documents what the HSM processes share with the audit log. These are the same names for all other code.

// The types of package logformat.
type (
	LedgerID   = logformat.LedgerID
	Checkpoint = logformat.Checkpoint
	Purpose    = logformat.Purpose
	Electorate = logformat.Electorate
)

// NoIndex is [logformat.NoIndex].
const NoIndex = logformat.NoIndex

// The purposes of keys.
const (
	PurposeIssuer     = logformat.PurposeIssuer
	PurposeOCSP       = logformat.PurposeOCSP
	PurposeCheckpoint = logformat.PurposeCheckpoint
	PurposeCode       = logformat.PurposeCode
	PurposeDocument   = logformat.PurposeDocument
	PurposeTimestamp  = logformat.PurposeTimestamp
	PurposeProbe      = logformat.PurposeProbe
	PurposeSecret     = logformat.PurposeSecret
	PurposeOpenPGP    = logformat.PurposeOpenPGP
	PurposeDigest     = logformat.PurposeDigest
	PurposeEncryption = logformat.PurposeEncryption
	PurposeDecrypt    = logformat.PurposeDecrypt
	PurposeEnvelope   = logformat.PurposeEnvelope
	PurposeSSHUser    = logformat.PurposeSSHUser
	PurposeSSHHost    = logformat.PurposeSSHHost
)

// ParsePurpose is [logformat.ParsePurpose].
func ParsePurpose(s string) (Purpose, error) { return logformat.ParsePurpose(s) }

// Digest is [logformat.Digest].
func Digest(name string, x []byte) [32]byte { return logformat.Digest(name, x) }

// Text is [plaintext.Normalize].
func Text(s string, max int) string { return plaintext.Normalize(s, max) }

// BatchRoot is [logformat.BatchRoot].
func BatchRoot(items [][]byte) [32]byte { return logformat.BatchRoot(items) }

// IsDiskFull is [logformat.IsDiskFull].
func IsDiskFull(err error) bool { return logformat.IsDiskFull(err) }

// Origin is [logformat.Origin].
func Origin(domain string, id LedgerID) string { return logformat.Origin(domain, id) }

// ParseCheckpoint is [logformat.ParseCheckpoint].
func ParseCheckpoint(text string) (Checkpoint, error) { return logformat.ParseCheckpoint(text) }

// AnyShard is [logformat.AnyShard].
const AnyShard = logformat.AnyShard

// ShardOf is [logformat.ShardOf].
func ShardOf(c *x509.Certificate) uint64 { return logformat.ShardOf(c) }

// ShardOfCRL is [logformat.ShardOfCRL].
func ShardOfCRL(l *x509.RevocationList) (shard uint64, named bool) { return logformat.ShardOfCRL(l) }
