package api

// Empty is a body without members.
type Empty struct{}

// ReasonRequest is the body of an operation that takes only a reason.
type ReasonRequest struct {
	Reason string `json:"reason"` // appears in the audit log
}

// Raw stands for a body that is a file or a stream, or JSON in a format that another package defines.
type Raw []byte
