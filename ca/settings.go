package ca

import (
	"errors"
	"fmt"
	"time"

	"chancery/admin/signlimit"
	"chancery/ca/certprofile"
)

// IssuerSettings holds what can be changed about a CA without a new certificate. The policy has the name of the CA, and every field is
// optional.
type IssuerSettings struct {
	// CRL controls the CA's certificate revocation lists.
	CRL CRLSettings `json:"crl,omitzero"`

	// OCSP controls the CA's OCSP responder.
	OCSP OCSPSettings `json:"ocsp,omitzero"`

	// Closed stops the CA from issuing certificates. Its CRLs and OCSP responses continue.
	Closed bool `json:"closed,omitzero"`

	// Successor is the CA that has replaced this CA. Roles and client certificates of this CA are valid for the successor too. Once
	// this CA is closed, the successor serves the requests that name this CA.
	Successor string `json:"successor,omitzero"`

	// Overlap is how long this CA still signs client certificates after its successor was created, although it is closed. Servers
	// that check clients fetch the successor's CRL in that time. A planned rotation sets it to the validity of this CA's CRLs.
	Overlap certprofile.Duration `json:"overlap,omitzero"`

	// Last marks a CA that is meant to expire, so that the server does not request a successor.
	Last bool `json:"last,omitzero"`

	// ChainVia names, for a new root, the old root whose cross-certificate is sent with every chain until it expires.
	ChainVia string `json:"chain_via,omitzero"`

	// SigningLimit holds the signing limit for the CA's certificates.
	SigningLimit signlimit.Limits `json:"ceiling,omitzero"`
}

// CRLSettings say how an issuer publishes revocations (RFC 5280 §5).
type CRLSettings struct {
	// Validity is the time from thisUpdate to nextUpdate. A new CRL is signed halfway. The default is 1 day, 30 days for a root, and
	// 180 days for an offline CA.
	Validity certprofile.Duration `json:"validity,omitzero"`

	// ShardSize gives new certificates smaller CRLs, /crl/ISSUER/N.crl, each for about this many certificates. The maximum is 1,000,000.
	// By default, certificates name /crl/ISSUER.crl, which always covers the whole CA.
	ShardSize int `json:"shard_size,omitzero"`

	// Delta publishes delta CRLs beside the complete CRLs, at /crl/ISSUER/N-delta.crl (RFC 5280 §5.2.4).
	Delta bool `json:"delta,omitzero"`

	// Within is how long a revocation may wait for its CRL, so that several revocations share one CRL. The default is 1s, and the
	// maximum is 10s.
	Within certprofile.Duration `json:"within,omitzero"`
}

// Limits and defaults of CRL settings.
const (
	IssuingCRLValidity = 24 * time.Hour
	rootCRLValidity    = 30 * day
	offlineCRLValidity = 180 * day // officers have half of this to activate the HSM
	minCRLValidity     = 5 * time.Minute
	maxCRLValidity     = 366 * day
	maxShardSize       = 1_000_000
	defaultWithin      = time.Second
	maxWithin          = 10 * time.Second
)

// Check refuses settings that make no sense.
func (c CRLSettings) Check() error {
	switch {
	case outOfRange(c.Validity, minCRLValidity, maxCRLValidity):
		return fmt.Errorf("crl.validity is %s; allowed: 5m to 366d, a day is typical", c.Validity)
	case c.ShardSize < 0 || c.ShardSize > maxShardSize:
		return fmt.Errorf("crl.shard_size is %d; allowed: 1 to %d, 10000 is typical", c.ShardSize, maxShardSize)
	case outOfRange(c.Within, time.Second, maxWithin):
		return fmt.Errorf("crl.within is %s; allowed: 1s to %s", c.Within, certprofile.Duration(maxWithin))
	}
	return nil
}

// outOfRange reports whether a duration is set and outside its limits. Zero means the default, and is always allowed.
func outOfRange(setting certprofile.Duration, least, most time.Duration) bool {
	d := time.Duration(setting)
	if d == 0 {
		return false
	}
	return d < least || d > most
}

// CRLSettings returns the CRL settings in force, with the defaults.
func (i *Issuer) CRLSettings() CRLSettings {
	c := i.settings().CRL
	if c.Validity == 0 {
		c.Validity = certprofile.Duration(IssuingCRLValidity)
		if i.IsTop() && !i.SignedElsewhere() {
			c.Validity = certprofile.Duration(rootCRLValidity)
		}
		if member, _ := i.key.Offline(); member != "" {
			c.Validity = certprofile.Duration(offlineCRLValidity)
		}
	}

	if c.Within == 0 {
		c.Within = certprofile.Duration(defaultWithin)
	}

	return c
}

// OCSPSettings say whether and how an issuer answers OCSP requests (RFC 6960).
type OCSPSettings struct {
	// Enabled turns the responder on. Only certificates that are issued afterwards have its URL.
	Enabled bool `json:"enabled,omitzero"`

	// Key names the responder's key, which has the purpose ocsp. Its 30-day certificate is renewed automatically.
	Key string `json:"key,omitzero"`

	// Presign signs the responses for all valid certificates in advance, three times per validity period, in batches of 256 per entry
	// of the audit log. By default, a response is signed when it is first requested, and cached for half of its validity.
	Presign bool `json:"presign,omitzero"`

	// Validity is the time from thisUpdate to nextUpdate. The default is 1 day.
	Validity certprofile.Duration `json:"validity,omitzero"`

	// Live is the number of requests per second that get a response of their own, as requests with a nonce, several certificates or an
	// unknown serial need. The default is 10, and one client address gets a fifth. Above the limit, a request with a nonce gets the
	// cached response (RFC 5019), and the others get tryLater or unauthorized.
	Live int `json:"live,omitzero"`
}

// Limits and defaults of OCSP settings.
const (
	defaultOCSPValidity = 24 * time.Hour
	minOCSPValidity     = time.Minute
	maxOCSPValidity     = 10 * day
	defaultLive         = 10 // each live response is two audit log entries: a day-long flood adds about 1.7 million
	maxLive             = 10_000
)

// Check refuses settings that make no sense.
func (o OCSPSettings) Check() error {
	switch {
	case o.Enabled && o.Key == "":
		return errors.New(
			"ocsp.key is missing: name the key of purpose ocsp that signs the responses; " +
				"create one with chancery key create NAME --purpose ocsp")
	case outOfRange(o.Validity, minOCSPValidity, maxOCSPValidity):
		return fmt.Errorf("ocsp.validity is %s; allowed: 1m to 10d, a day is typical", o.Validity)
	case o.Live < 0 || o.Live > maxLive:
		return fmt.Errorf("ocsp.live is %d; allowed: 1 to %d responses per second, %d is typical", o.Live, maxLive, defaultLive)
	}

	return nil
}

// withDefaults fills in unset values.
func (o OCSPSettings) withDefaults() OCSPSettings {
	if o.Validity == 0 {
		o.Validity = certprofile.Duration(defaultOCSPValidity)
	}
	if o.Live == 0 {
		o.Live = defaultLive
	}
	return o
}

// ocspSettings returns the OCSP settings in force, with the defaults.
func (i *Issuer) ocspSettings() OCSPSettings { return i.settings().OCSP.withDefaults() }

// RenewAfter returns the age at which a response is renewed. Pre-signed ones are renewed earlier than the others, so that
// nobody waits for one.
func (o OCSPSettings) RenewAfter(presigned bool) time.Duration {
	if presigned {
		return time.Duration(o.withDefaults().Validity) / 3
	}
	return time.Duration(o.withDefaults().Validity) / 2
}

// Daily returns how many signatures a day the responses for one certificate take: always with Presign, otherwise only if it
// is queried continuously.
func (o OCSPSettings) Daily() float64 {
	return float64(24*time.Hour) / float64(o.RenewAfter(o.Presign))
}

// MaxLive returns the maximum number of responses per second that are signed for a single request.
func (o OCSPSettings) MaxLive() int { return o.withDefaults().Live }

func (s *IssuerSettings) check() error {
	if s.Last && s.Successor != "" {
		return errors.New("last: an issuer that has a successor is not the last")
	}
	if s.Overlap < 0 {
		return fmt.Errorf("overlap is %s; it cannot be negative", s.Overlap)
	}
	return errors.Join(s.CRL.Check(), s.OCSP.Check(), s.SigningLimit.Check())
}

// settings returns the issuer's settings in force. It never returns nil.
func (i *Issuer) settings() *IssuerSettings {
	if s := i.settingsInForce.Load(); s != nil {
		return s
	}
	return &IssuerSettings{}
}

const day = 24 * time.Hour
