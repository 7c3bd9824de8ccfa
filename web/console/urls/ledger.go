package urls

// LedgerFilter is an audit log search as it appears in the form and the URL.
type LedgerFilter struct {
	Op, Outcome, Key, HSM, Certificate, Actor, From, To string
}

// Fields returns the filter's fields by their names in the URL.
func (f *LedgerFilter) Fields() map[string]*string {
	return map[string]*string{
		"op":          &f.Op,
		"outcome":     &f.Outcome,
		"key":         &f.Key,
		"member":      &f.HSM,
		"certificate": &f.Certificate,
		"actor":       &f.Actor,
		"from":        &f.From,
		"to":          &f.To,
	}
}

// KeyUses in place of an operation finds the uses that the page of a key counts.
const KeyUses = "uses"
