package health

// The IDs of notes. A note is advice: only the status shows it, and it changes no state.
const (
	// noteNoLimits reports that the signer has no signing limits yet. It signs no certificate, CRL or file until the officers approve
	// limits. See docs/operating/signer.md.
	noteNoLimits = "no-ceilings"

	// noteLimitsDiffer reports that the signing limits differ from what the policies need, so the signer may refuse clients. See
	// docs/operating/signer.md.
	noteLimitsDiffer = "ceilings-differ"

	// noteFeaturesUnused reports that features are on that show no sign of use, so you can remove them from the setting `features`. It
	// appears 30 days after the CA was created. A feature counts as used if it has a policy, a key that `chancery init` did not create,
	// an ACME account or a signature. The feature `vault` also counts as used if there is a key that its API could serve. Using only
	// built-in profiles, or verifying files, does not count. See docs/operating/install.md.
	noteFeaturesUnused = "features-unused"

	// noteDatabaseAdopted reports that existing database rows were accepted without verification within the last 14 days. Review them
	// once. See docs/operating/database-secret.md.
	noteDatabaseAdopted = "database-adopted"
)
