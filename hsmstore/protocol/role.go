package protocol

import "chancery/audit/logformat"

// Role restricts which keys an HSM may hold. The token's state log records it, so that it cannot be lifted by a change of the configuration
// file.
type Role string

// The roles.
const (
	// RoleAll holds keys of all purposes.
	RoleAll Role = ""
	// RoleCheckpoint holds only its own checkpoint and probe keys, so that the audit log's signer has another PIN than the CA's keys.
	RoleCheckpoint Role = "checkpoint"
	// RoleOffline holds keys of issuers that leave it only for a locked backup. It signs only while officers have activated it.
	RoleOffline Role = "offline"
)

// MayHold reports whether an HSM of the role may have keys of a purpose.
func (r Role) MayHold(p logformat.Purpose) bool {
	switch r {
	case RoleAll:
		return true
	case RoleCheckpoint:
		return p == logformat.PurposeCheckpoint || p == logformat.PurposeProbe
	case RoleOffline:
		return p == logformat.PurposeIssuer || p == logformat.PurposeProbe
	}
	return false
}

// RoleText returns a role as a message names it.
func RoleText(r Role) string {
	if r == RoleAll {
		return "no role"
	}
	return "role " + string(r)
}
