package api

import "time"

// Status is the health of one node.
type Status struct {
	State    string    `json:"state"` // the worst of all jobs: ok, warning or broken
	Node     string    `json:"node,omitempty"`
	At       time.Time `json:"at"`
	Jobs     []Job     `json:"jobs"`
	Findings []Finding `json:"findings"` // worst first
	Ends     []End     `json:"ends"`     // within 30 days, earliest first
	Notes    []Note    `json:"notes,omitempty"`

	Restorable bool `json:"restorable"` // the keys and the database could be restored after the loss of the machine
}

// Job is something that users rely on the CA for.
type Job struct {
	Name    string `json:"name"`
	State   string `json:"state"`
	Summary string `json:"summary"`
}

// Finding is one current or upcoming problem.
type Finding struct {
	Job      string    `json:"job"`
	Check    string    `json:"check"`
	Severity string    `json:"severity"` // warning or broken
	Subject  string    `json:"subject,omitempty"`
	Text     string    `json:"text"`
	Remedy   string    `json:"cure,omitempty"`
	Help     string    `json:"help,omitempty"`  // the URL of the manual's section about the check
	Cause    string    `json:"cause,omitempty"` // the check of the finding that this one is a consequence of
	Affects  []string  `json:"affects,omitempty"`
	Ends     time.Time `json:"ends,omitzero"`
}

// End is the date of something in use.
type End struct {
	Kind   string    `json:"kind"`
	Name   string    `json:"name"`
	At     time.Time `json:"at"`
	Renews bool      `json:"renews"` // the server renews it, and nothing prevents that now
}

// Note is advice about a CA in which nothing is wrong because of it. It belongs to no job, and changes no state.
type Note struct {
	Check  string `json:"check"`
	Text   string `json:"text"`
	Remedy string `json:"cure"`
}
