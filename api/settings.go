package api

import (
	"time"
)

// Settings is the response to GET /api/v1/settings: what the server runs with, without secrets.
type Settings struct {
	Version string    `json:"version"`
	Node    string    `json:"node"`
	Started time.Time `json:"started"`
	Values  []Setting `json:"settings"` // by key
	Notices []string  `json:"notices"`  // names of the targets
}

// Setting is one value of the configuration in force.
type Setting struct {
	Key    string `json:"key"`    // as in the file: hsm.members[0].name
	Value  string `json:"value"`  // secrets are named, never shown
	Source string `json:"source"` // file and line; "default"
}

// Delivery is the outcome of a test notice. Rejection by the target does not make the request fail.
type Delivery struct {
	Delivered bool   `json:"delivered"`
	Problem   string `json:"problem,omitempty"`
}
