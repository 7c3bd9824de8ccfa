package urls

type evidenceURLs struct{}

// New is the form that asks for the evidence of a period. Either day may be "".
func (evidenceURLs) New(from, to string) Path { return join("evidence").With("from", from, "to", to) }

func (evidenceURLs) Task(id string) Path { return join("evidence", id) }
func (evidenceURLs) File(id string) Path { return join("evidence", id, "file") }
