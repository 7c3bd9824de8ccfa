package urls

type authURLs struct{}

// The pages about programs that log in.
func (authURLs) List() Path     { return join("auth") }
func (authURLs) Paths() Path    { return join("auth", "paths") }
func (authURLs) Refusals() Path { return join("auth", "refusals") }

// Revoke is the form that revokes short-lived tokens; scope may be "".
func (authURLs) Revoke(scope string) Path { return join("auth", "revoke").With("scope", scope) }

// Certificates lists the certificates of the requesters with this prefix.
func (authURLs) Certificates(requester string) Path {
	return join("certificates").With("q", "acct:"+requester+"/*")
}
