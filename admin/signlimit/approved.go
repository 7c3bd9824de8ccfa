package signlimit

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/admin/quorum"
	"chancery/internal/period"
	"chancery/internal/plaintext"
)

// Approved is one certificate as officers approve it. Its serial and its dates do not exist at the vote, and neither may its key.
type Approved struct {
	Issuer string `json:"issuer"` // the name of the CA that signs

	// Exactly one of these two names the key that is certified.
	CA  string `json:"ca,omitzero"`          // a CA whose key is the signer's
	Key string `json:"spki_sha256,omitzero"` // any other key, in hex

	Lifetime period.Duration `json:"lifetime"` // the longest, from the time of the signature
	Subject  []byte          `json:"subject"`  // a Name, in DER
	// Extensions has each Extension in DER, in their order, except for the extensions that only point to keys, CRLs and the issuer.
	Extensions []byte `json:"extensions"`
}

// Like returns the approval of certificates with the subject and the extensions of a TBSCertificate. The caller adds the rest.
func Like(tbs []byte) (Approved, error) {
	c, err := parseCertificate(tbs)
	if err != nil {
		return Approved{}, err
	}
	return Approved{Subject: c.rawSubject, Extensions: c.boundExtensions()}, nil
}

// eachExtension yields the type and the DER of each extension. [certificate.readExtensions] has checked the list.
func (c *certificate) eachExtension() iter.Seq2[oid, []byte] {
	return func(yield func(oid, []byte) bool) {
		list := c.rawExtensions
		var element cryptobyte.String
		for list.ReadASN1Element(&element, tag.SEQUENCE) {
			var id oid
			fields, _ := only(element, tag.SEQUENCE)
			if !readOID(&fields, &id) || !yield(id, element) {
				return
			}
		}
	}
}

func (c *certificate) boundExtensions() (bound []byte) {
	for id, der := range c.eachExtension() {
		if !slices.Contains(pointers, id) {
			bound = append(bound, der...)
		}
	}
	return bound
}

// read parses the subject and the extensions.
func (a Approved) read() (*certificate, error) {
	c := &certificate{}
	if !c.readSubject(a.Subject) {
		return nil, errors.New("the subject is malformed")
	}
	return c, c.readExtensions(a.Extensions)
}

// Check refuses an approval that cannot be put into words, and reports whether it is for a CA certificate.
func (a Approved) Check() (isCA bool, err error) {
	_, isHash := quorum.ParseHash(a.Key)
	namesOneKey := a.CA != "" && a.Key == "" || a.CA == "" && isHash
	if a.Issuer == "" || !namesOneKey || a.Lifetime <= 0 {
		return false, errors.New("a certificate needs an issuer, one key and a lifetime")
	}

	c, err := a.read()
	if err != nil {
		return false, err
	}
	return c.signsForCAs(), nil
}

// approvedBackdate is the most by which any profile backdates a certificate.
const approvedBackdate = period.Duration(time.Hour)

// CheckApproved refuses the certificate in a TBSCertificate that a key is asked to sign, unless it is the approved one. asked is when
// the officers were asked. The start counts from then, because a certificate that a crash has left unsigned keeps its own.
func (s *Set) CheckApproved(a Approved, signer string, tbs []byte, asked time.Time, clock Clock, own OwnKeys) error {
	c, err := parseCertificate(tbs)
	if err != nil {
		return err
	}

	whenAsked := Clock{Now: asked, Slack: clock.Slack}
	switch {
	case !s.signsAs(signer, a.Issuer):
		return errors.New("it has another issuer")
	case !s.isApprovedKey(a, sha256.Sum256(c.spki), own):
		return errors.New("it is for another key")
	case !bytes.Equal(c.rawSubject, a.Subject):
		return errors.New("it has another subject")
	case !bytes.Equal(c.boundExtensions(), a.Extensions):
		return errors.New("it has other names, usages, constraints or extensions")
	case whenAsked.isTooEarly(c.notBefore, approvedBackdate):
		return errors.New("it starts too early")
	case clock.isTooLate(c.notAfter, a.Lifetime):
		return errors.New("it expires too late")
	}
	return nil
}

// signsAs reports whether the signing limits make a key the key of a CA.
func (s *Set) signsAs(key, ca string) bool {
	return slices.ContainsFunc(s.byKey[key], func(r *rule) bool { return r.CA != nil && r.CA.Name == ca })
}

func (s *Set) isApprovedKey(a Approved, spki [32]byte, own OwnKeys) bool {
	if a.CA == "" {
		return quorum.HexHash(spki) == a.Key
	}

	key, isOwn := own(spki)
	return isOwn && key.isIssuer() && s.signsAs(key.Name, a.CA)
}

// Words returns all that the approval says besides its issuer. It must have passed [Approved.Check].
func (a Approved) Words() string {
	cert, _ := a.read()

	var c clauses
	if a.CA != "" {
		c.add("one certificate for the signer's key of CA %s", list([]string{a.CA}))
	} else {
		c.add("one certificate for the key with the SHA-256 %s", a.Key)
	}
	c.add("for up to %s", a.Lifetime)
	c.add("subject %s", list(cert.subjectWords()))

	switch {
	case cert.hasPathLen:
		c.add("a CA with the path length %d", cert.pathLen)
	case cert.signsForCAs():
		c.add("a CA with any path length")
	}
	c.add("usages %s", list(cert.usageWords()))
	cert.addNameWords(&c)

	for id, der := range cert.eachExtension() {
		if slices.Contains(cert.others, id) {
			c.add("extension %s, in DER %x", withNames([]string{id.String()})[0], der)
		}
	}
	return plaintext.Visible(strings.Join(c, "; "))
}

// subjectWords writes a value that is not text in hex, after a number sign.
func (c *certificate) subjectWords() []string {
	var attributes []string
	for _, a := range c.subject {
		value := a.value
		if !a.isText {
			value = fmt.Sprintf("#%x", a.value)
		}
		attributes = append(attributes, a.id.String()+"="+value)
	}
	return withNames(attributes)
}

// usageWords says so if a usage is not limited, except for the extended usage of a CA, which seldom is.
func (c *certificate) usageWords() []string {
	words := KeyUsageNames(c.keyUsage)
	if c.keyUsage == 0 {
		words = append(words, "ANY-KEY-USAGE")
	}

	for _, id := range c.extKeyUsage {
		words = append(words, id.String())
	}
	if len(c.extKeyUsage) == 0 && !c.signsForCAs() {
		words = append(words, AnyUsage)
	}
	return withNames(words)
}

func (c *certificate) addNameWords(to *clauses) {
	var names []string
	for _, n := range c.names {
		names = append(names, string(n.kind)+":"+n.value)
	}
	to.addList("names", names)

	if c.signsForCAs() && len(c.constraints.Permit) == 0 {
		to.add("it has no name constraints")
	}
	to.addList("constrained to", c.constraints.Permit)
	to.addList("except", c.constraints.Deny)

	isUnknown := func(text string) bool { return strings.HasPrefix(text, string(kindUnknown)) }
	if slices.ContainsFunc(slices.Concat(names, c.constraints.Permit, c.constraints.Deny), isUnknown) {
		to.add("the unknown names are among these extensions, in DER %x", []byte(c.rawExtensions))
	}
}
