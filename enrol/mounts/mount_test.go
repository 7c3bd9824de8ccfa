package mounts

import "testing"

func FuzzReadMount(f *testing.F) {
	f.Add(devMount)
	f.Add(`{"issuer": "root", "intermediate": {"requesters": ["machine:spire/*"], "permit": ["uri:example.org"]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		m, err := ReadMount("pki", []byte(text))
		if err == nil && m.Intermediate != nil && (m.Intermediate.MaxTTL > maxCALifetime || len(m.Intermediate.Permit) == 0) {
			t.Errorf("ReadMount accepted %+v, want a life of at most %v and permitted names", m.Intermediate, maxCALifetime)
		}
	})
}
