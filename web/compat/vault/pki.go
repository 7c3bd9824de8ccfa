package vault

import (
	"cmp"
	"context"
	"crypto/x509"
	"slices"
	"strings"
	"time"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/enrol/mounts"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/kms"
)

// pkiRoutes are below a PKI mount.
var pkiRoutes = []route{
	{methods: write, pattern: "sign/*", do: (*call).signCSR},
	{methods: write, pattern: "issue/*", do: (*call).issue},
	{methods: write, pattern: "issuer/*/sign/*", do: byIssuer((*call).signCSR)},
	{methods: write, pattern: "issuer/*/issue/*", do: byIssuer((*call).issue)},
	{methods: write, pattern: "root/sign-intermediate", do: (*call).signIntermediate},
	{methods: write, pattern: "issuer/*/sign-intermediate", do: byIssuer((*call).signIntermediate)},
	{methods: write, pattern: "revoke", do: (*call).revoke},
	{methods: []string{MethodList}, pattern: "roles", do: (*call).listRoles},
	{methods: read, pattern: "roles/*", do: (*call).describeRole},
	{methods: read, pattern: "cert/*", do: (*call).readCertificate, public: true},
	{methods: read, pattern: "ca", do: (*call).issuerDER, public: true},
	{methods: read, pattern: "ca/pem", do: (*call).issuerPEM, public: true},
	{methods: read, pattern: "ca_chain", do: (*call).chainPEM, public: true},
	{methods: read, pattern: "crl", do: (*call).crlDER, public: true},
	{methods: read, pattern: "crl/pem", do: (*call).crlPEM, public: true},
	{methods: write, pattern: "sign-verbatim", do: refuse(errVerbatim)},
	{methods: write, pattern: "sign-verbatim/*", do: refuse(errVerbatim)},
	{methods: write, pattern: "issuer/*/sign-verbatim", do: refuse(errVerbatim)},
	{methods: write, pattern: "issuer/*/sign-verbatim/*", do: refuse(errVerbatim)},
	{methods: change, pattern: "roles/*", do: refuse(errByPolicy)},
	{methods: change, pattern: "config/*", do: refuse(errByPolicy)},
	{methods: change, pattern: "root", do: refuse(errByCeremony)},
	{methods: change, pattern: "root/generate/*", do: refuse(errByCeremony)},
	{methods: change, pattern: "intermediate/*", do: refuse(errByCeremony)},
	{methods: change, pattern: "intermediate/generate/*", do: refuse(errByCeremony)},
	{methods: change, pattern: "issuers/generate/*/*", do: refuse(errByCeremony)},
}

var (
	errVerbatim   = kms.Refuse(refusal.Denied, "permission denied: nothing is signed verbatim; use sign/ROLE, whose profile decides")
	errByPolicy   = kms.Refuse(refusal.Denied, "permission denied: mounts, logins and their roles are policies; use chancery apply -f DIR")
	errByCeremony = kms.Refuse(refusal.Denied, "permission denied: officers create CAs; use chancery ceremony run")
)

// byIssuer serves a path that names an issuer before the role.
func byIssuer(do func(*call, context.Context) (any, error)) func(*call, context.Context) (any, error) {
	return func(c *call, ctx context.Context) (any, error) {
		c.issuer = c.key
		c.key = c.detail
		return do(c, ctx)
	}
}

// orderRequest has the members of sign, issue and sign-intermediate.
type orderRequest struct {
	CSR        text     `json:"csr"`
	CommonName text     `json:"common_name"`
	Hosts      list     `json:"alt_names"` // and mailboxes
	Addresses  list     `json:"ip_sans"`
	URIs       list     `json:"uri_sans"`
	ExcludeCN  flag     `json:"exclude_cn_from_sans"`
	TTL        duration `json:"ttl"`
	NotAfter   text     `json:"not_after"`
	Issuer     text     `json:"issuer_ref"`
	OtherNames list     `json:"other_sans"`
	UserIDs    list     `json:"user_ids"`
	Serial     text     `json:"serial_number"` // of the subject
	layoutRequest
}

// patience is the time for a certificate. Vault's clients wait for a minute.
const patience = 25 * time.Second

// order reads what all orders share.
func (c *call) order(in orderRequest) (o mounts.Order, err error) {
	if err := in.checkLayout(); err != nil {
		return o, err
	}
	if len(in.UserIDs)+len(in.Serial) > 0 {
		return o, kms.Refuse(refusal.Invalid, "user_ids and serial_number are not supported; put them into a CSR")
	}

	o = mounts.Order{
		Role: c.key, Issuer: cmp.Or(c.issuer, string(in.Issuer)), TTL: time.Duration(in.TTL), OnlyInSubject: bool(in.ExcludeCN),
	}
	if o.Issuer == "default" {
		o.Issuer = ""
	}

	if in.NotAfter == "" {
		return o, nil
	}
	if o.TTL != 0 {
		return o, kms.Refuse(refusal.Invalid, "give either ttl or not_after")
	}
	if o.NotAfter, err = time.Parse(time.RFC3339, string(in.NotAfter)); err != nil {
		return o, kms.Refuse(refusal.Invalid, "not_after must be a time like 2030-01-31T23:59:59Z")
	}

	return o, nil
}

func readCSR(in orderRequest) (*certprofile.CSR, error) {
	if in.CSR == "" {
		return nil, kms.Refuse(refusal.Invalid, "csr is missing; send a certificate signing request in PEM")
	}

	der, err := certfile.Request([]byte(in.CSR))
	if err != nil {
		return nil, kms.Refuse(refusal.Invalid, "csr: %v", err)
	}
	parsed, err := certprofile.ReadCSR(der)
	if err != nil {
		return nil, kms.Refuse(refusal.Invalid, "csr cannot be read as a PKCS #10 request: %s", refusal.As(err).Detail)
	}

	csr := &certprofile.CSR{CertificateRequest: parsed}
	if err := csr.ReadNames(); err != nil {
		return nil, err
	}

	return csr, nil
}

// signCSR takes the names of the CSR, as Vault's roles do by default.
func (c *call) signCSR(context.Context) (any, error) {
	in, err := decode[orderRequest](c)
	if err != nil {
		return nil, err
	}
	o, err := c.order(in)
	if err != nil {
		return nil, err
	}

	csr, err := readCSR(in)
	if err != nil {
		return nil, err
	}

	beside, err := in.names()
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(beside, func(n san.Name) bool { return !slices.Contains(csr.Names, n) }) {
		c.warnings = append(c.warnings, "alt_names, ip_sans, uri_sans and other_sans were ignored: the names of the CSR are used")
	}

	o.CSR = csr.Raw
	o.CommonName = cmp.Or(csr.Subject.CommonName, strings.TrimSpace(string(in.CommonName)))
	if in.CommonName != "" && o.CommonName != string(in.CommonName) {
		c.warnings = append(c.warnings, "common_name was ignored: the one of the CSR is used")
	}

	o.Names = csr.Names
	return c.enrol(c.Mounts.Issue, o, in.layoutRequest)
}

func (c *call) issue(context.Context) (any, error) {
	in, err := decode[orderRequest](c)
	if err != nil {
		return nil, err
	}
	if in.CSR != "" {
		return nil, kms.Refuse(refusal.Invalid, "issue generates a key; send a CSR to sign/%s", refusal.Clip(c.key))
	}

	o, err := c.order(in)
	if err != nil {
		return nil, err
	}

	names, err := in.names()
	if err != nil {
		return nil, err
	}

	o.CommonName = strings.TrimSpace(string(in.CommonName))
	if o.CommonName == "" && names == nil {
		return nil, kms.Refuse(refusal.Invalid, "common_name is missing; give it, or alt_names, ip_sans or uri_sans")
	}

	o.Names = names
	return c.enrol(c.Mounts.Issue, o, in.layoutRequest)
}

// maxNames is more than a certificate may have.
const maxNames = 200

// names reads the names beside the CSR.
func (in orderRequest) names() (names []san.Name, err error) {
	accounts, err := userPrincipalNames(in.OtherNames)
	if err != nil {
		return nil, err
	}

	for _, member := range []struct {
		name  string
		kind  san.Kind
		texts list
	}{
		{"alt_names", san.DNS, in.Hosts}, {"ip_sans", san.IP, in.Addresses}, {"uri_sans", san.URI, in.URIs},
		{"other_sans", san.UPN, accounts},
	} {
		for _, value := range member.texts.split() {
			kind := member.kind
			if kind == san.DNS && strings.Contains(value, "@") {
				kind = san.Email
			}

			n, err := san.ParsePrivate(kind, value)
			if err != nil {
				return nil, kms.Refuse(refusal.Invalid, "%s: %s", member.name, refusal.As(err).Detail)
			}
			if names = append(names, n); len(names) > maxNames {
				return nil, kms.Refuse(refusal.Invalid, "%s has too many names for one certificate", member.name)
			}
		}
	}

	return names, nil
}

// userPrincipalNames reads other_sans, each of which is OID;UTF8:VALUE (Vault's API documentation, "Generate certificate and key").
// Of these names, profiles know only Microsoft's UPN.
func userPrincipalNames(others list) (names list, err error) {
	const upn = "1.3.6.1.4.1.311.20.2.3"
	for _, other := range others.split() {
		oid, typed, _ := strings.Cut(other, ";")
		encoding, value, _ := strings.Cut(typed, ":")

		isText := strings.EqualFold(encoding, "UTF8") || strings.EqualFold(encoding, "UTF-8")
		if oid != upn || !isText || value == "" {
			return nil, kms.Refuse(refusal.Invalid, "other_sans takes only user principal names, like %s;UTF8:jane@corp.example", upn)
		}
		names = append(names, value)
	}
	return names, nil
}

type intermediateRequest struct {
	orderRequest
	PathLen      *number  `json:"max_path_length"`
	Permitted    list     `json:"permitted_dns_domains"`
	UseCSRValues harmless `json:"use_csr_values"`
	Organization harmless `json:"organization"` // SPIRE repeats the subject of its CSR
	Country      harmless `json:"country"`
}

// signIntermediate takes subject and names from the CSR, as Vault does with use_csr_values.
func (c *call) signIntermediate(context.Context) (any, error) {
	in, err := decode[intermediateRequest](c)
	if err != nil {
		return nil, err
	}
	if in.PathLen != nil && *in.PathLen > 0 || len(in.Permitted) > 0 {
		return nil, kms.Refuse(refusal.Invalid, "the CA gets the path length 0 and the name constraints of the mount; leave both out")
	}

	o, err := c.order(in.orderRequest)
	if err != nil {
		return nil, err
	}

	csr, err := readCSR(in.orderRequest)
	if err != nil {
		return nil, err
	}

	beside, err := in.names()
	if err != nil {
		return nil, err
	}

	otherName := slices.ContainsFunc(beside, func(n san.Name) bool { return !slices.Contains(csr.Names, n) })
	if otherName || in.CommonName != "" && string(in.CommonName) != csr.Subject.CommonName {
		c.warnings = append(c.warnings, "the subject and the names of the CSR are used, not those beside it")
	}

	o.CSR = csr.Raw
	return c.enrol(c.Mounts.SignIntermediate, o, in.layoutRequest)
}

type enrolment func(context.Context, mounts.Caller, *mounts.Mount, mounts.Order) (*mounts.Issued, error)

// enrol finishes even if the client hangs up, or the serial would be used up for nothing.
func (c *call) enrol(do enrolment, o mounts.Order, l layoutRequest) (any, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.untimed), patience)
	defer cancel()

	issued, err := do(ctx, c.enroller(), c.mount, o)
	if err != nil {
		return nil, err
	}
	c.warnings = append(c.warnings, issued.Warnings...)
	if o.CSR != nil {
		c.warnings = append(c.warnings, issued.LeftOut(o.CSR).Warnings(issued.Profile)...)
	}

	return l.answer(issued)
}

func (c *call) enroller() mounts.Caller {
	return mounts.Caller{Principal: c.caller.Principal, Address: c.caller.Note.Get("address")}
}

type revokeRequest struct {
	Serial      text `json:"serial_number"`
	Certificate text `json:"certificate"`
}

type revokedAnswer struct {
	Time     int64  `json:"revocation_time"`
	TimeText string `json:"revocation_time_rfc3339"`
	State    string `json:"state"`
}

func (c *call) revoke(context.Context) (any, error) {
	in, err := decode[revokeRequest](c)
	if err != nil {
		return nil, err
	}
	if (in.Serial == "") == (in.Certificate == "") {
		return nil, kms.Refuse(refusal.Invalid, "give either serial_number or certificate")
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.untimed), patience)
	defer cancel()

	serial := plainSerial(string(in.Serial))
	if in.Certificate != "" {
		if serial, err = c.serialOf(ctx, []byte(in.Certificate)); err != nil {
			return nil, err
		}
	}

	// Vault also refuses a serial that it does not know. Vault Secrets Operator answers a refusal with a new certificate and another
	// try, without end (its vaultpkisecret_controller.go). But to claim a revocation that did not take place would be worse.
	revoked, err := c.Mounts.Revoke(ctx, c.enroller(), c.mount, serial)
	if refusal.Is(err, refusal.NotFound) {
		return nil, refusal.New(refusal.NotFound, "", "%s; for one that an earlier Vault issued, see docs/migrating/from-vault.md",
			refusal.As(err).Detail)
	}
	if err != nil {
		return nil, err
	}

	return revokedAnswer{Time: revoked.At.Unix(), TimeText: revoked.At.UTC().Format(time.RFC3339), State: "revoked"}, nil
}

// serialOf returns the serial of a certificate of this CA. Another CA's may have the same serial as a certificate of ours.
func (c *call) serialOf(ctx context.Context, file []byte) (string, error) {
	ders, err := certfile.Certificates(file)
	if err != nil {
		return "", kms.Refuse(refusal.Invalid, "certificate: %v", err)
	}
	cert, err := x509.ParseCertificate(ders[0])
	if err != nil {
		return "", kms.Refuse(refusal.Invalid, "certificate cannot be read")
	}

	found, err := c.Mounts.Certificate(ctx, c.enroller(), c.mount, cert.SerialNumber.Text(16))
	if err != nil {
		return "", err
	}
	if !slices.Equal(found.DER, cert.Raw) {
		return "", kms.Refuse(refusal.Invalid, "this CA did not issue that certificate")
	}

	return found.Serial, nil
}
