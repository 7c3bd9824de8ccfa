package urls

type sshURLs struct{}

// The pages about SSH certificates. Their serials are decimal.
func (sshURLs) List() Path                { return join("ssh") }
func (sshURLs) Setup() Path               { return join("ssh", "setup") }
func (sshURLs) Invite() Path              { return join("ssh", "invite") }
func (sshURLs) Show(serial string) Path   { return join("ssh", "certificates", serial) }
func (sshURLs) Revoke(serial string) Path { return join("ssh", "certificates", serial, "revoke") }
func (sshURLs) RevokeKey(serial string) Path {
	return join("ssh", "certificates", serial, "revoke-key")
}

// The tabs beside the certificates.
func (sshURLs) Refusals() Path { return join("ssh", "refusals") }
func (sshURLs) CAs() Path      { return join("ssh", "cas") }

// Invitations lists the invitations that were created before an entry; 0 is the first page.
func (sshURLs) Invitations(before uint64) Path {
	return join("ssh", "invitations").With("before", cursor(before))
}

func (sshURLs) RevokeInvitation(id string) Path { return join("ssh", "invitations", id, "revoke") }

// SSHFilter selects SSH certificates. The zero value selects all that have not expired.
type SSHFilter struct {
	Text    string
	Type    string
	Soon    bool // only the certificates that expire soon
	Expired bool // expired certificates too
}

// Find lists the certificates of a filter that were issued before an entry; 0 is the first page.
func (sshURLs) Find(f SSHFilter, before uint64) Path {
	flag := map[bool]string{true: "yes"}
	return join("ssh").With("q", f.Text, "type", f.Type, "soon", flag[f.Soon], "expired", flag[f.Expired], "before", cursor(before))
}

// Search lists the certificates that match a text, also expired ones.
func (sshURLs) Search(text string) Path { return SSH.Find(SSHFilter{Text: text, Expired: true}, 0) }
