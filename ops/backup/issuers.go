package backup

import (
	"slices"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/lostissuer"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
)

func (m *Manifest) holdsKey(name string) bool {
	return slices.ContainsFunc(m.WrappedKeys, func(k hsmstore.BackupKey) bool { return k.Name == name })
}

// holdsOfflineKey reports whether a key stays in the backup until an offline HSM joins.
func (m *Manifest) holdsOfflineKey(name string) bool {
	return slices.ContainsFunc(m.WrappedKeys, func(k hsmstore.BackupKey) bool { return k.Name == name && k.Locked() })
}

// MissingIssuerKeys names the issuers' keys that the backup could hold, and does not.
func (m *Manifest) MissingIssuerKeys() (out []string) {
	for _, i := range m.RestoredIssuers {
		if !m.holdsKey(i.KeyName) && m.LeftOut[i.KeyName] == "" {
			out = append(out, i.KeyName)
		}
	}
	return out
}

// RestorableIssuers returns the issuers whose keys the backup holds, parents first, and the names of the others.
// An issuer below one of the others continues as if an external CA had signed it, unless it or a CA above it is revoked: nothing would
// remember that.
func (m *Manifest) RestorableIssuers() (issuers []adopt.RestoredIssuer, lost []string) {
	chains := map[string][][]byte{} // by name: its certificate and all above
	all, revoked := map[string]adopt.RestoredIssuer{}, map[string]bool{}
	for _, i := range m.RestoredIssuers {
		all[i.Name] = i
		var from ca.Adoption
		if i.Adoption != nil {
			from = *i.Adoption
		}
		if i.Parent != i.Name {
			from.Above = chains[i.Parent]
			revoked[i.Name] = revoked[i.Parent] || all[i.Parent].Revokes(i.DER)
		}

		chains[i.Name] = append([][]byte{i.DER}, from.Above...)
		orphan := slices.Contains(lost, i.Parent)
		if !m.holdsKey(i.KeyName) || orphan && revoked[i.Name] {
			lost = append(lost, i.Name)
			continue
		}

		if orphan {
			i.Parent = i.Name
			i.Adoption = &from
		}
		issuers = append(issuers, i)
	}

	for n := range issuers {
		issuers[n].Cross = slices.Clone(issuers[n].Cross)
		for k, c := range issuers[n].Cross {
			if slices.Contains(lost, c.By) {
				issuers[n].Cross[k] = ca.CrossCertificate{DER: c.DER, Above: chains[c.By]}
			}
		}
	}

	return issuers, lost
}

// Stock returns the policies, keys and issuers that a restore recovers, from which its first signing limits are derived.
func (m *Manifest) Stock() feature.Stock {
	var documents []policy.Document
	for _, p := range m.Policies {
		documents = append(documents, p.document())
	}

	s := feature.NewStock(policy.NewSet(documents...))
	for _, k := range m.WrappedKeys {
		s.Keys[k.Name] = request.Key{Name: k.Name, Purpose: k.Purpose, Algorithm: k.Algorithm}
	}

	issuers, _ := m.RestorableIssuers()
	for _, i := range issuers {
		s.Issuers[i.Name] = ca.IssuerFacts{
			Name: i.Name, Key: i.KeyName, Top: i.Parent == i.Name, Adopted: i.Adoption != nil, Offline: m.holdsOfflineKey(i.KeyName),
		}
	}
	return s
}

// KeylessAfterRestore returns the CAs that can sign no CRL after this restore, for ever or until an offline HSM joins, and then the CAs
// that earlier restores could not recover.
func (m *Manifest) KeylessAfterRestore() (out []lostissuer.Record) {
	_, lost := m.RestorableIssuers()
	for _, i := range m.RestoredIssuers {
		if slices.Contains(lost, i.Name) || m.holdsOfflineKey(i.KeyName) {
			out = append(out, lostissuer.Record{Name: i.Name, Certificate: i.DER, CRLs: i.CRLs()})
		}
	}
	return append(out, m.Keyless...)
}
