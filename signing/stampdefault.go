package signing

import (
	"context"
	"slices"

	"chancery/audit"
	"chancery/formats/nuget"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// StampableFormats lists the formats whose signatures have a place for an RFC 3161 timestamp.
func StampableFormats() []string {
	return []string{
		"pe", "msi", "cab", "powershell", "jar", "pdf", "cms", "cms-attached", "msix", "msixbundle", "vbscript", "jscript", "wsf", "nuget",
	}
}

// WithTimestamp returns the order with a requester's choice: true requires a timestamp, false declines it, and nil leaves the default.
func (o Order) WithTimestamp(choice *bool) Order {
	o.Stamp = choice != nil && *choice
	o.NoStamp = choice != nil && !*choice
	return o
}

// requiresStamp reports whether the signature must fail if its format or this CA cannot give it a timestamp.
func (p *Policy) requiresStamp(o Order) bool { return o.Stamp || p.Stamp == "always" }

// wantsStamp decides whether a signature gets a timestamp. Once that is so, an outage or an unreliable clock fails the signature.
func (s *Signer) wantsStamp(ctx context.Context, key *hsmstore.Key, policy *Policy, o Order, format string) bool {
	switch {
	case policy.requiresStamp(o):
		return true
	case o.NoStamp:
		return false
	case o.Release != nil && !o.Release.Parameters().Timestamp: // its approvers were told so
		return false
	}

	stamped, _ := s.stampsByDefault(ctx, key, policy, []string{format})
	return len(stamped) > 0
}

// stampsByDefault returns the formats that get a timestamp unless the requester declines it. why explains the formats that could carry a
// timestamp and get none, although the policy does not forbid it.
func (s *Signer) stampsByDefault(ctx context.Context, key *hsmstore.Key, p *Policy, of []string) (stamped []string, why phrase.Phrase) {
	stampable := StampableFormats()
	stamped = slices.DeleteFunc(slices.Clone(of), func(format string) bool { return !slices.Contains(stampable, format) })

	switch {
	case len(stamped) == 0 || p.Stamp == "never":
		return nil, why
	case p.Stamp == "always" || p.StampURL != "":
		return stamped, why
	case p.Certificates != "":
		// Those who trust the other CA would reject the whole signature for a timestamp from this CA.
		return nil, phrase.Of("the key's certificate is from another CA, so set stamp_url to that CA's timestamp service: %s",
			"chancery policy edit signing KEY")
	case !s.isSetUpForStamps(keyalg.IsMLDSA(key.Algorithm())):
		return nil, phrase.Of("this CA has no timestamp key; officers can create one: %s", createStampKey)
	case slices.Contains(stamped, nugetFormat) && !s.stampsSuitNuGet(ctx):
		stamped = slices.DeleteFunc(stamped, func(format string) bool { return format == nugetFormat })
		return stamped, phrase.Of("NuGet accepts only timestamps by an RSA key from an RSA issuer: %s", "chancery docs signing")
	}
	return stamped, why
}

const (
	nugetFormat    = "nuget"
	createStampKey = "chancery key create timestamp --purpose timestamp --algorithm RSA-3072"
)

// isSetUpForStamps is [Signer.hasStampKey], and also counts a key that has stopped. Signatures then fail, and do not lose their timestamps.
func (s *Signer) isSetUpForStamps(forMLDSA bool) bool {
	return slices.ContainsFunc(s.cfg.Keys.Keys(), func(k hsmstore.KeyInfo) bool {
		exists := k.State != hsmstore.KeyUnproved && k.State != hsmstore.KeyDestroyed
		return k.Purpose == audit.PurposeTimestamp && exists && (forMLDSA || !keyalg.IsMLDSA(k.Algorithm))
	})
}

// stampsSuitNuGet reports true unless this CA's timestamps are known to invalidate a package. The attempt to stamp reports any outage.
func (s *Signer) stampsSuitNuGet(ctx context.Context) bool {
	if s.cfg.StampCertificate == nil {
		return true
	}
	authority, err := s.cfg.StampCertificate(ctx)
	return err != nil || nuget.AcceptsAuthority(authority)
}
