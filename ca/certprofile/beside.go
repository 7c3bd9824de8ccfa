package certprofile

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"

	"chancery/ca/san"
	"chancery/internal/refusal"
)

// Beside holds the values that accompany a CSR and change how it is read.
type Beside struct {
	Names        []san.Name        // names that are added to the names of the CSR
	ReplaceNames bool              // the names of the CSR are not read, so they may even be invalid
	Renews       *x509.Certificate // the certificate that the CSR renews, or nil
}

// ignores reports whether a requested extension is not even checked, because nothing is taken from it. A renewal takes its
// extensions from the old certificate, and some clients copy them all into the CSR, whatever the profile has become since.
func (b Beside) ignores(asked pkix.Extension) bool {
	if asked.Id.Equal(OIDSAN) {
		return b.ReplaceNames
	}
	if b.Renews == nil {
		return false
	}

	same := func(old pkix.Extension) bool { return old.Id.Equal(asked.Id) && bytes.Equal(old.Value, asked.Value) }
	return slices.ContainsFunc(b.Renews.Extensions, same)
}

// readOwnNames reads the names that the CSR itself asks for, unless they are replaced.
func (c *CSR) readOwnNames(b Beside) error {
	if !b.ReplaceNames {
		return c.ReadNames()
	}
	if len(b.Names) == 0 {
		return refusal.New(refusal.BadName, "names", "give the names that are to replace those of the CSR")
	}
	return nil
}

// addNames adds the names that accompany the CSR.
func (c *CSR) addNames(b Beside, p *Profile) error {
	// The host in the CN of a CSR without names is its one name, and adding others does not take it away.
	keepsHostInCN := !b.ReplaceNames && len(c.Names) == 0 && !p.FreeCommonName()
	if host, err := san.ParsePrivate(san.DNS, c.Subject.CommonName); err == nil && keepsHostInCN {
		c.Add(host)
	}

	if err := c.Rename(slices.Concat(c.Names, b.Names), p); err != nil {
		return err
	}

	if p.FreeCommonName() {
		return nil
	}

	// A CN that repeats a name gets that name's spelling.
	if _, repeats := nameRepeatedBy(c.Names, c.Subject.CommonName); repeats {
		return c.ReadCommonName()
	}

	// Any other was refused by Rename, or would be left out. The first host takes its place, as many appliances expect a subject.
	fits := slices.IndexFunc(c.Names, func(n san.Name) bool { return n.Kind == san.DNS && len(n.Value) <= maxCommonName })
	if c.Subject.CommonName != "" && fits >= 0 {
		c.Subject.CommonName = c.Names[fits].Value
	}
	return nil
}
