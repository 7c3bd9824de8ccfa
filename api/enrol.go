package api

import (
	"time"

	"chancery/api/rbac"
)

// The operations on the enrolment of devices.
var (
	// ListDeviceProvisioners lists the provisioners of devices, with their URLs.
	ListDeviceProvisioners = Get[DeviceProvisionerList]("/api/v1/enrol", rbac.ReadPolicies)
	// ListInvitations lists the invitations of devices, newest first, until 30 days after they expire.
	ListInvitations = Get[InvitationList]("/api/v1/enrol/invitations", rbac.ReadCertificates)
	// InviteDevice creates a one-time password with which a device gets a certificate for certain names.
	InviteDevice = Post[InvitationRequest, Invitation]("/api/v1/enrol/invitations", rbac.IssueCertificates, Created)
	// RevokeInvitation revokes an unused invitation.
	RevokeInvitation = Post[ReasonRequest, Empty]("/api/v1/enrol/invitations/{id}/revoke", rbac.IssueCertificates)
)

// DeviceProvisioner is a policy by which devices enrol.
type DeviceProvisioner struct {
	Name       string   `json:"name"`
	Profile    string   `json:"profile"`
	Issuer     string   `json:"issuer"`
	Names      []string `json:"names"`
	Requesters []string `json:"requesters"` // the requesters as its certificates have them, one for each protocol and way
	ESTURL     string   `json:"est_url,omitzero"`
	SCEPURL    string   `json:"scep_url,omitzero"`
	BuiltIn    bool     `json:"built_in"`
}

// DeviceProvisionerList is the answer of GET /api/v1/enrol.
type DeviceProvisionerList struct {
	Provisioners []DeviceProvisioner `json:"provisioners"`
}

// InvitationRequest is the body of POST /api/v1/enrol/invitations.
type InvitationRequest struct {
	Names       []string `json:"names"`
	Provisioner string   `json:"provisioner,omitzero"`
	Lifetime    int64    `json:"lifetime,omitzero"` // seconds
}

// Invitation is a one-time password of a device. Only the answer to its creation has the password and the URLs.
type Invitation struct {
	ID          string    `json:"id"`
	Provisioner string    `json:"provisioner"`
	Names       []string  `json:"names"`
	State       string    `json:"state"`
	Inviter     string    `json:"inviter"`
	Created     time.Time `json:"created"`
	Expires     time.Time `json:"expires"`
	Serial      string    `json:"serial,omitzero"`
	Password    string    `json:"password,omitzero"`
	ESTURL      string    `json:"est_url,omitzero"`
	SCEPURL     string    `json:"scep_url,omitzero"`
}

// InvitationList is the answer of GET /api/v1/enrol/invitations.
type InvitationList struct {
	Invitations []Invitation `json:"invitations"`
	Next        string       `json:"next,omitzero"`
}
