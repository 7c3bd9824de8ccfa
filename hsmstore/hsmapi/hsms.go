package hsmapi

import (
	"slices"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol/keyalg"
)

// The operations on HSMs.
var (
	// ListHSMs lists the HSMs and their states.
	ListHSMs = api.Get[HSMList]("/api/v1/hsm/members", rbac.ReadHSM)
	// ShowHSM shows one HSM.
	ShowHSM = api.Get[HSM]("/api/v1/hsm/members/{name}", rbac.ReadHSM)
	// ActivateHSM begins to activate an offline HSM, which starts when enough officers have given their shares.
	ActivateHSM = api.Post[ActivateRequest, hsmstore.Collection](
		"/api/v1/hsm/members/{name}/activate", rbac.ManageHSM, api.Accepted, api.Cancellable)
	// DeactivateHSM deactivates an offline HSM now.
	DeactivateHSM = api.Post[api.ReasonRequest, api.Empty]("/api/v1/hsm/members/{name}/deactivate", rbac.ManageHSM)
	// DrainHSM drains an HSM; operations in progress finish first.
	DrainHSM = api.Post[DrainRequest, api.Empty]("/api/v1/hsm/members/{name}/drain", rbac.ManageHSM)
	// FenceHSM fences an untrusted HSM immediately.
	FenceHSM = api.Post[api.ReasonRequest, api.Empty]("/api/v1/hsm/members/{name}/fence", rbac.ManageHSM)
	// AdmitHSM returns a drained or fenced HSM to service after verifying each of its keys.
	AdmitHSM = api.Post[api.ReasonRequest, api.Empty]("/api/v1/hsm/members/{name}/admit", rbac.ManageHSM)
	// DiagnoseHSM diagnoses an HSM or a candidate, call by call.
	DiagnoseHSM = api.Post[api.Empty, doctor.Diagnosis]("/api/v1/hsm/members/{name}/doctor", rbac.ManageHSM, api.Slow)
	// ListCandidates lists the HSMs that are configured but not in the cluster.
	ListCandidates = api.Get[CandidateList]("/api/v1/hsm/candidates", rbac.ManageHSM)
	// ShowCandidate describes a configured HSM that is not in the cluster, as the parameters of an add-member request.
	ShowCandidate = api.Get[admin.HSMParameters]("/api/v1/hsm/candidates/{name}", rbac.ManageHSM)
	// VerifyKeys checks every key on every HSM now.
	VerifyKeys = api.Post[api.Empty, hsmstore.Drift]("/api/v1/hsm/verify", rbac.ManageHSM, api.Cancellable)
	// ListCeremonies lists the ceremonies that are waiting for PIN shares, or for the vendor's quorum at the device.
	ListCeremonies = api.Get[Ceremonies]("/api/v1/hsm/ceremonies", rbac.ReadHSM)
	// GiveShare submits an officer's share, encrypted to the ceremony.
	GiveShare = api.Post[ShareRequest, api.Empty]("/api/v1/hsm/ceremonies/{id}/shares", rbac.Vote, api.Cancellable)
)

// HSM describes an HSM in responses.
type HSM struct {
	Name        string               `json:"name"`
	State       hsmstore.State       `json:"state"`
	Since       time.Time            `json:"since"`
	Until       time.Time            `json:"until,omitzero"` // when the activation of an offline HSM expires
	Why         string               `json:"why,omitempty"`  // why the HSM is not up, or recently was not
	Serial      string               `json:"serial"`
	Label       string               `json:"label"`
	Replication hsmstore.Replication `json:"replication"`
	Role        hsmstore.Role        `json:"role,omitempty"`
	Sessions    int64                `json:"sessions"`
	InFlight    int64                `json:"in_flight"`
	Signatures  uint64               `json:"signatures"` // asked for since the start, repeats included
	Starts      uint64               `json:"starts"`
	Keys        int                  `json:"keys"`  // the number of keys that the HSM holds
	Ready       int                  `json:"ready"` // how many of these keys can sign there now
	Bad         []string             `json:"bad"`   // why others cannot
	Standing    hsmstore.Standing    `json:"standing,omitempty"`
	Model       string               `json:"model,omitempty"` // manufacturer, model, firmware
	KeySet      string               `json:"key_set"`         // equal for HSMs that hold the same shared keys
	Failures    uint64               `json:"failures"`        // attempts without a signature, since the start
	Deadlines   uint64               `json:"deadlines"`       // how many of these timed out
	P50         float64              `json:"p50_ms"`          // of signatures since the start
	P99         float64              `json:"p99_ms"`

	Remedy      string         `json:"cure,omitempty"`               // the remedy for an HSM that is down
	Replacement string         `json:"replacement_serial,omitempty"` // of the device that stands in for the enrolled one
	Profile     device.Profile `json:"profile,omitzero"`
}

// HSMList is the response to GET /api/v1/hsm/members.
type HSMList struct {
	HSMs []HSM `json:"members"`
}

// DrainRequest is the body of POST /api/v1/hsm/members/{name}/drain.
type DrainRequest struct {
	Reason string `json:"reason"`
	Force  bool   `json:"force,omitzero"` // even if it is the last HSM that can sign with some key
}

// ActivateRequest is the body of POST /api/v1/hsm/members/{name}/activate.
type ActivateRequest struct {
	Reason  string `json:"reason"`
	Minutes int    `json:"minutes"` // how long the HSM can be used; 0: 60, at most 1,440
}

// Ceremonies is the response to GET /api/v1/hsm/ceremonies.
type Ceremonies struct {
	Ceremonies []hsmstore.Collection `json:"ceremonies"`
}

// ShareRequest is the body of POST /api/v1/hsm/ceremonies/{id}/shares.
type ShareRequest struct {
	Officer string `json:"officer"`
	Set     string `json:"set"` // the set that the share belongs to
	Box     []byte `json:"box"` // the share, encrypted to the ceremony
}

// Without names the HSMs that lack an ML-DSA algorithm and would otherwise hold a new key of that algorithm. named lists the HSMs in the
// key's request.
func (l HSMList) Without(algorithm string, named []string) (out []string) {
	for _, m := range l.HSMs {
		if m.wouldHold(named) && keyalg.IsMLDSA(algorithm) && !m.Profile.Has(algorithm) {
			out = append(out, m.Name)
		}
	}
	return out
}

// AllOffer reports whether every HSM that would hold a new key can generate it with an algorithm. named is as for [HSMList.Without].
func (l HSMList) AllOffer(algorithm string, named []string) bool {
	return !slices.ContainsFunc(l.HSMs, func(m HSM) bool { return m.wouldHold(named) && !m.Profile.Offers(algorithm) })
}

func (m HSM) wouldHold(named []string) bool {
	return slices.Contains(named, m.Name) || len(named) == 0 && m.Role == hsmstore.RoleAll
}

// CandidateList names the HSMs that are configured but not in the cluster.
type CandidateList struct {
	Candidates []string `json:"candidates"`
}
