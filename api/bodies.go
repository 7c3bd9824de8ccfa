package api

// Empty is a body without members.
type Empty struct{}

// ReasonRequest is the body of an operation that takes only a reason.
type ReasonRequest struct {
	Reason string `json:"reason,omitzero"` // appears in the audit log
}

// MaxReason is the most bytes of a reason or a comment for a revocation or a cancellation.
const MaxReason = 1000

// Raw stands for a body that is a file or a stream, or JSON in a format that another package defines.
type Raw []byte
