package urls

type devicesURLs struct{}

// The pages about devices that enrol by EST or SCEP.
func (devicesURLs) List() Path         { return join("devices") }
func (devicesURLs) Setup() Path        { return join("devices", "setup") }
func (devicesURLs) Invite() Path       { return join("devices", "invite") }
func (devicesURLs) Refusals() Path     { return join("devices", "refusals") }
func (devicesURLs) Provisioners() Path { return join("devices", "provisioners") }

// Find is a page of the devices that a search finds; 0 is the first.
func (devicesURLs) Find(q string, from int64) Path {
	return join("devices").With("q", q, "from", cursor(from))
}

// Invitations lists the invitations that were created before an entry; 0 is the first page.
func (devicesURLs) Invitations(before uint64) Path {
	return join("devices", "invitations").With("before", cursor(before))
}

func (devicesURLs) RevokeInvitation(id string) Path {
	return join("devices", "invitations", id, "revoke")
}

// Certificates lists the certificates of a requester, which may end in *.
func (devicesURLs) Certificates(requester string) Path {
	return join("certificates").With("q", "acct:"+requester)
}
