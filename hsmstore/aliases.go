package hsmstore

import (
	"chancery/hsmstore/drift"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/queue"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// The packages below this one declare some of what its API takes and returns. These aliases save callers from importing them.

// Types, documented where they are declared.
type (
	KeyID           = protocol.KeyID
	Adopted         = protocol.Adopted
	Role            = protocol.Role
	TokenObject     = protocol.TokenObject
	ShareSet        = protocol.ShareSet
	PINOf           = protocol.PINOf
	BackupKEK       = protocol.BackupKEK
	KeyRecord       = record.KeyRecord
	KeyState        = record.KeyState
	HSMRecord       = record.HSMRecord
	RecipientRecord = record.RecipientRecord
	Standing        = record.Standing
	HSMConfig       = hsmconfig.HSM
	Replication     = hsmconfig.Replication
	Class           = queue.Class
	Drift           = drift.Report
	Finding         = drift.Finding
	BackupCheck     = transfer.BackupCheck
	BackupKey       = keybackup.Key
	BackupStore     = keybackup.Store
	RecipientStatus = keybackup.RecipientStatus
	Restoration     = keybackup.Restoration
	Collection      = shares.Collection
	ShareStore      = shares.Store
)

// Values of those types, and the import mechanisms.
const (
	RoleAll         = protocol.RoleAll
	RoleCheckpoint  = protocol.RoleCheckpoint
	RoleOffline     = protocol.RoleOffline
	PINOfSO         = protocol.PINOfSO
	PINOfUser       = protocol.PINOfUser
	ImportRSAAES    = protocol.ImportRSAAES
	ImportRSAOAEP   = protocol.ImportRSAOAEP
	KeyUnproved     = record.KeyUnproved
	KeyUsable       = record.KeyUsable
	KeyDisabled     = record.KeyDisabled
	KeyQuarantined  = record.KeyQuarantined
	KeyDestroyed    = record.KeyDestroyed
	KeyLost         = record.KeyLost
	StandingActive  = record.StandingActive
	StandingDrained = record.StandingDrained
	StandingFenced  = record.StandingFenced
	StandingRemoved = record.StandingRemoved
	StandingRetired = record.StandingRetired
	ReplicateWrap   = hsmconfig.ReplicateWrap
	ReplicateNative = hsmconfig.ReplicateNative
	ClassAPI        = queue.ClassAPI
	ClassRevocation = queue.ClassRevocation
	ClassOCSP       = queue.ClassOCSP
	ClassBulk       = queue.ClassBulk
)

// Errors that can also arise in a child process; see package protocol.
var (
	ErrUnavailable = protocol.ErrUnavailable
	ErrRefused     = protocol.ErrRefused
	ErrPIN         = protocol.ErrPIN
	ErrModule      = protocol.ErrModule
	ErrToken       = protocol.ErrToken
	ErrForeign     = protocol.ErrForeign
	ErrRandom      = protocol.ErrRandom
	ErrStanding    = protocol.ErrStanding
)
