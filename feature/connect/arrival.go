package connect

import "time"

// Progress says whether what was connected works.
type Progress string

// The degrees of progress.
const (
	Waiting Progress = "waiting" // nothing has come yet
	Refused Progress = "refused" // requests have come, and none has worked
	Arrived Progress = "arrived"
)

// Arrival is the first sign of life of what a request has connected. The REST API returns it unchanged.
type Arrival struct {
	Progress  Progress  `json:"progress"`
	At        time.Time `json:"at,omitzero"`
	Requester string    `json:"requester,omitzero"`
	Names     []string  `json:"names,omitempty"`  // of a certificate or an order
	Serial    string    `json:"serial,omitzero"`  // of an X.509 certificate
	Request   string    `json:"request,omitzero"` // the ID of a request that it has made, and that waits for approval

	// These are of the newest refusal.
	Reason string `json:"reason,omitzero"`
	Remedy string `json:"cure,omitzero"`
}

// Since is the moment at which something was connected.
type Since struct {
	Time  time.Time // of the request, which is a little earlier
	Entry uint64    // of its result
}

// Traces says by what the requests of a connection are recognized.
type Traces struct {
	Requesters []string // beginnings of its requesters
	Paths      []string // parts of the paths of its refusals, for refusals that name no requester
}
