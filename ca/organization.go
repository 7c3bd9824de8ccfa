package ca

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"chancery/admin/policy"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/internal/jsondoc"
	"chancery/internal/plaintext"
)

// OrganizationDocument names the [ServerPolicy] that has the [Organization].
const OrganizationDocument = "organization"

// Organization is the policy `server/organization`, which `chancery init` sets. Verifiers may pin the subject of a signing key, so
// changing this policy can stop them.
type Organization struct {
	// Name begins the common name of the certificates for keys in the HSMs, as in "Example Corp (release)". It applies below CAs whose
	// subject has this organization (O). Otherwise the common name is like "Code signing, key release".
	Name string `json:"name"`
}

// maxCommonName is ub-common-name of RFC 5280, Appendix A.1, in characters.
const maxCommonName = 64

// maxOrganization leaves room for what follows the organization in the common name of a CA, such as " Issuing CA 2".
const maxOrganization = 48

// Check refuses a name that could not begin a common name.
func (o Organization) Check() error {
	if o.Name == "" || plaintext.Normalize(o.Name, 4*maxOrganization) != o.Name {
		return errors.New("the organization's name must be one line of plain text, such as Example Corp")
	}
	if n := utf8.RuneCountInString(o.Name); n > maxOrganization {
		return fmt.Errorf("the organization's name has %d characters, and certificates have room for %d", n, maxOrganization)
	}
	return nil
}

func readOrganization(text []byte) (o Organization, err error) {
	if err := jsondoc.Decode(text, &o); err != nil {
		return o, err
	}
	return o, o.Check()
}

// organizationIn returns the organization of a set of policies. Its name is "" if there is none.
func organizationIn(set *policy.Set) Organization {
	d, has := set.Find(ServerPolicy, OrganizationDocument)
	if !has {
		return Organization{}
	}

	o, _ := readOrganization(d.JSON) // it was checked before it came into force
	return o
}

// CommonNameOfKey returns the CN in the certificates that an issuer with some organizations gives to a key in the HSMs.
func (o Organization) CommonNameOfKey(ofIssuer []string, purpose audit.Purpose, key string) string {
	name := signlimit.CommonNameIn(o.Name, key)
	applies := o.Name != "" && slices.Contains(ofIssuer, o.Name)
	if !applies || utf8.RuneCountInString(name) > maxCommonName {
		return signlimit.CommonNameOfKey(purpose, key)
	}
	return name
}
