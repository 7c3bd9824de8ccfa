package urls

type devicesURLs struct{}

// The pages about devices that enrol by EST or SCEP.
func (devicesURLs) List() Path            { return join("devices") }
func (devicesURLs) Setup() Path           { return join("devices", "setup") }
func (devicesURLs) Invite() Path          { return join("devices", "invite") }
func (devicesURLs) Revoke(id string) Path { return join("devices", "invitations", id, "revoke") }
func (devicesURLs) Refusals() Path        { return join("devices", "refusals") }

// Before lists the invitations that were created before an entry.
func (devicesURLs) Before(entry uint64) Path { return join("devices").With("before", cursor(entry)) }

// Certificates lists those of a requester, which may end in *.
func (devicesURLs) Certificates(requester string) Path {
	return join("certificates").With("q", "acct:"+requester)
}
