package cas

import (
	"slices"

	"chancery/admin"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/dn"
)

// ForRehearsal returns the ceremony as it can be run on the scratch CA: HSMs of the real cluster are absent, issuers that the file expects
// become roots of the same name, and P-384 stands in for ML-DSA, which SoftHSM lacks.
func (c *Ceremony) ForRehearsal(h *Snapshot) *Ceremony {
	out := &Ceremony{Title: c.Title, Text: c.Text}
	made := map[string]bool{}
	for _, i := range h.Issuers {
		made[i.Name] = true
	}

	expect := func(name string) {
		if made[name] {
			return
		}
		made[name] = true
		var s Step
		s.Kind = "root"
		s.setIssuer(CAStep{Name: name, Subject: dn.Name{{Type: dn.CN, Value: "Stand-in for " + name}}}, name, "root")
		out.Steps = append(out.Steps, s)
	}

	for _, s := range c.Steps {
		switch p := s.Parameters.(type) {
		case admin.IssuerParameters:
			if p.Parent != p.Name {
				expect(p.Parent)
			}
			p.HSMs, p.Algorithm = nil, standIn(p.Algorithm)
			made[p.Name] = true
			s.Parameters, s.Done = p, func(h *Snapshot) (string, bool, error) { return h.hasIssuer(p) }
		case admin.KeyParameters:
			p.HSMs, p.Algorithm = nil, standIn(p.Algorithm)
			s.Parameters = p
		case admin.CrossParameters:
			expect(p.By)
			expect(p.Of)
		}

		if s.acmeProfile != nil { // the scratch CA has only the built-in policies
			r := *s.acmeProfile
			r.Provisioner, r.Like = "", ""
			r.issuerComes, r.likeComes = true, false
			expect(r.Issuer)
			_ = s.setACMEProfile(&r) // the step was accepted before
		}

		out.Steps = append(out.Steps, s)
	}

	return out
}

func standIn(algorithm string) string {
	if keyalg.IsMLDSA(algorithm) {
		return "P-384"
	}
	return algorithm
}

// HasMLDSA reports whether a step generates such a key.
func (c *Ceremony) HasMLDSA() bool {
	return slices.ContainsFunc(c.Steps, func(s Step) bool {
		algorithm, _ := newKeyOf(s.Parameters)
		return keyalg.IsMLDSA(algorithm)
	})
}
