package connect

// Jobs says which jobs of a CI system a use that gives a [Login] is for.
type Jobs struct {
	Repository string   `json:"repository,omitzero"` // as the CI system names it, or its URL
	Issuer     string   `json:"issuer,omitzero"`     // the issuer of the ID tokens; default: the issuer of the repository's host
	Tags       []string `json:"tags,omitempty"`      // each may end in *; default, without branches: all
	Branches   []string `json:"branches,omitempty"`
	// NoTimestamps leaves them out of the workflow, so that no key for them is generated.
	NoTimestamps bool `json:"no_timestamps,omitzero"`
}

// NamesJobs reports whether any member is set.
func (j Jobs) NamesJobs() bool {
	return j.Repository != "" || j.Issuer != "" || len(j.Tags)+len(j.Branches) > 0 || j.NoTimestamps
}
