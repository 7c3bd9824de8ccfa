package api

import (
	"time"

	"chancery/api/rbac"
)

// The operations on the server itself.
var (
	// ShowStatus shows the health of this node, what expires within 30 days, and the remedies.
	ShowStatus = Get[Status]("/api/v1/status", rbac.ReadSettings)
	// ShowSettings shows the server's configuration, and where each value comes from.
	ShowSettings = Get[Settings]("/api/v1/settings", rbac.ReadSettings)
	// TestNotification sends a test notification.
	TestNotification = Post[Empty, Delivery]("/api/v1/notices/{target}/test", rbac.TestNotifications, Slow)
	// Readiness reports whether this node can issue certificates.
	Readiness = Get[Raw]("/readyz", Public)
	// OpenAPI returns this description.
	OpenAPI = Get[Raw]("/api/v1/openapi.yaml", Public)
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

// Delivery is the outcome of a test notification. Rejection by the target does not make the request fail.
type Delivery struct {
	Delivered bool   `json:"delivered"`
	Problem   string `json:"problem,omitempty"`
}
