package check

import (
	"encoding/json/jsontext"
	"errors"

	"chancery/verifier/leaf"
)

// Followed is what a [Follower] must keep to continue in another process. Like a [State], it grows with the certificates.
type Followed struct {
	Genesis  []byte           `json:"genesis"`
	Verified Checkpoint       `json:"verified"`
	Overdue  map[uint64]int64 `json:"overdue"`
	State    jsontext.Value   `json:"state"`

	// Recovered is the tree before the last recovery, which a replacement in the very next entry may name.
	Recovered struct {
		Size uint64    `json:"size"`
		Root leaf.Hash `json:"root"`
	} `json:"recovered"`
}

// Save returns its state. All that it has read must be verified.
func (f *Follower) Save() (Followed, error) {
	if f.Size() == 0 || f.Size() != f.signed.Size {
		return Followed{}, errors.New("no checkpoint covers the last entries yet")
	}

	state, err := f.v.s.Encode()
	if err != nil {
		return Followed{}, err
	}
	f.v.s.Serials = nil // these packed copies were made for the encoding
	f.v.s.Revoked = nil

	saved := Followed{Genesis: f.genesis, Verified: f.signed, Overdue: f.overdue, State: state}
	saved.Recovered.Size = f.v.recovered.size
	saved.Recovered.Root = f.v.recovered.root
	return saved, nil
}

// ResumeFollower continues from what [Follower.Save] has returned. Its errors are about that, and never violations.
func ResumeFollower(saved Followed, opt Options) (*Follower, error) {
	state, err := DecodeState(saved.State)
	if err != nil {
		return nil, err
	}
	state.serialAt = map[digest16]int{}

	f := NewFollower(opt)
	f.v.s = state
	f.v.recovered = tree{size: saved.Recovered.Size, root: saved.Recovered.Root}
	f.signed = saved.Verified
	f.recent = []tree{{size: f.signed.Size, root: f.signed.Root}}
	f.overdue = saved.Overdue

	matches := state.Edge.Size == f.signed.Size && state.Edge.root() == f.signed.Root
	if !matches || f.begin(saved.Genesis) != nil || f.checkSerials() != nil {
		return nil, errors.New("it is damaged, or of another audit log")
	}
	return f, nil
}
