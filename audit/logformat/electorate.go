package logformat

// Electorate is the officers of a user list with their quorum, as far as checking their votes needs it. Package quorum implements it, and
// cmd/chancery-verify has an independent implementation of the same rules.
type Electorate interface {
	// Digest returns the hash by which entry 0, proposals and OpUserList entries refer to the user list.
	Digest() [32]byte
	// Signer verifies the signature of a decision about a proposal, by the key whose SPKI has the given SHA-256. It returns the
	// officer who has that key, and whether it is a CLI key rather than a passkey. It fails if no officer's key made the signature.
	Signer(key [32]byte, decision uint8, proposal, signature []byte) (officer string, cli bool, err error)
	// Enough returns nil if the approvals of these officers make a quorum, and otherwise why not. cli of them used CLI keys.
	Enough(officers []string, cli int) error
	// Asked reports whether a requester is this officer, who then has no vote.
	Asked(requester, officer string) bool
	// OfPanel returns the electorate in which only these officers of the user list vote, and need of them must approve.
	OfPanel(people []string, need int) Electorate
}
