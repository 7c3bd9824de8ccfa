package hsmapi

import (
	"slices"
	"time"

	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol/keyalg"
)

// Member is a member in responses.
type Member struct {
	Name        string               `json:"name"`
	State       hsmstore.State       `json:"state"`
	Since       time.Time            `json:"since"`
	Until       time.Time            `json:"until,omitzero"` // when the activation of an offline member ends
	Why         string               `json:"why,omitempty"`  // why it is not up, or recently was not
	Serial      string               `json:"serial"`
	Label       string               `json:"label"`
	Replication hsmstore.Replication `json:"replication"`
	Role        hsmstore.Role        `json:"role,omitempty"`
	Sessions    int64                `json:"sessions"`
	InFlight    int64                `json:"in_flight"`
	Signatures  uint64               `json:"signatures"` // asked for since the start, repeats included
	Starts      uint64               `json:"starts"`
	Keys        int                  `json:"keys"`  // that it holds
	Ready       int                  `json:"ready"` // of those: that can sign there now
	Bad         []string             `json:"bad"`   // why others cannot
	Standing    hsmstore.Standing    `json:"standing,omitempty"`
	Model       string               `json:"model,omitempty"` // manufacturer, model, firmware
	KeySet      string               `json:"key_set"`         // equal for members that hold the same shared keys
	Failures    uint64               `json:"failures"`        // attempts without a signature, since the start
	Deadlines   uint64               `json:"deadlines"`       // of those: timed out
	P50         float64              `json:"p50_ms"`          // of signatures since the start
	P99         float64              `json:"p99_ms"`

	Cure        string         `json:"cure,omitempty"`               // of a member that is down
	Replacement string         `json:"replacement_serial,omitempty"` // of the device that stands in for the enrolled one
	Profile     device.Profile `json:"profile,omitzero"`
}

// MemberList is the response to GET /api/v1/hsm/members.
type MemberList struct {
	Members []Member `json:"members"`
}

// DrainRequest is the body of POST /api/v1/hsm/members/{name}/drain.
type DrainRequest struct {
	Reason string `json:"reason"`
	Force  bool   `json:"force"` // even if it is the last member that can sign with some key
}

// ActivateRequest is the body of POST /api/v1/hsm/members/{name}/activate.
type ActivateRequest struct {
	Reason  string `json:"reason"`
	Minutes int    `json:"minutes"` // that the member can be used; 0: 60, at most 1,440
}

// Ceremonies is the response to GET /api/v1/hsm/ceremonies.
type Ceremonies struct {
	Ceremonies []hsmstore.Collection `json:"ceremonies"`
}

// ShareRequest is the body of POST /api/v1/hsm/ceremonies/{id}/shares.
type ShareRequest struct {
	Officer string `json:"officer"`
	Set     string `json:"set"` // that the share belongs to
	Box     []byte `json:"box"` // the share, sealed to the ceremony
}

// Without names the HSMs that lack an ML-DSA algorithm and would otherwise hold a new key of it. named are those of its request.
func (l MemberList) Without(algorithm string, named []string) (out []string) {
	for _, m := range l.Members {
		wanted := slices.Contains(named, m.Name) || len(named) == 0 && m.Role == hsmstore.RoleAll
		if wanted && keyalg.IsMLDSA(algorithm) && !m.Profile.Has(algorithm) {
			out = append(out, m.Name)
		}
	}
	return out
}
