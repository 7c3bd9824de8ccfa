package acme

import (
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/acme/attest"
	"chancery/acme/validation"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/phrase"
)

// Attestation makes a provisioner certify devices by the challenge device-attest-01. The provisioner then certifies nothing else.
type Attestation struct {
	// Roots holds the PEM certificates of the CAs that vouch for devices, by format: "apple" or "tpm". A format without roots is
	// refused. Use one provisioner for each format, because the list of devices applies to all roots. The revocation of attestation
	// certificates is not checked.
	Roots map[attest.Format]attest.Roots `json:"roots"`

	// Devices lists the identifiers that may enrol, because an attestation alone shows only that a device is genuine. Case is ignored,
	// and a final * matches any ending. An identifier has up to 64 letters, digits and characters of ._:+=-, including an optional /
	// with the OID of its assigner.
	Devices Devices `json:"devices,omitzero"`

	// AnyDevice admits every device that the roots vouch for, instead of a list. With Apple's root, that is every Apple device in the
	// world.
	AnyDevice bool `json:"any_device,omitzero"`

	// Deny lists identifiers that may not enrol, even if they are admitted above. An Apple device is denied by either its serial
	// number or its UDID.
	Deny Devices `json:"deny,omitzero"`

	// AllowSHA1 accepts TPMs whose attestation key signs with RSA and SHA-1 (RS1), as many older TPMs do. The holder of such a TPM
	// could forge an attestation with a SHA-1 collision.
	AllowSHA1 bool `json:"allow_sha1,omitzero"`
}

// Devices is a list of identifiers. An entry that ends in * matches all identifiers with that prefix. An entry may have the prefix device:,
// with which lists print an identifier.
type Devices []string

// parseDeviceEntry returns the identifier of an entry of [Devices]. If open is true, the entry ends in * and start is a prefix.
func parseDeviceEntry(entry string) (start string, open bool) {
	if kind, rest, found := strings.Cut(entry, ":"); found && strings.EqualFold(kind, string(san.Device)) {
		entry = rest
	}
	return strings.CutSuffix(entry, "*")
}

func (d Devices) check(member string) error {
	for _, entry := range d {
		start, _ := parseDeviceEntry(entry)
		if _, err := san.Parse(san.Device, start); err != nil {
			return fmt.Errorf("%s: %s is neither a device identifier like C02XK1JHJG5H nor the beginning of one like LAB-*",
				member, quote(entry))
		}
	}
	return nil
}

// has reports whether an entry matches an identifier. It ignores case, so that an entry that was typed differently still shuts a
// device out.
func (d Devices) has(id string) bool {
	return slices.ContainsFunc(d, func(entry string) bool {
		start, open := parseDeviceEntry(entry)
		if strings.EqualFold(id, start) {
			return true
		}
		if !open || len(id) <= len(start) {
			return false
		}
		return strings.EqualFold(id[:len(start)], start)
	})
}

// checkAttestation validates what a provisioner says about devices.
func (p *Provisioner) checkAttestation() error {
	groups := slices.Collect(maps.Values(p.Groups))
	a := p.Attestation
	if a == nil {
		if slices.Contains(p.Challenges, validation.DeviceAttest01) || slices.ContainsFunc(groups, Group.limitsDevices) {
			return errors.New("attestation: device-attest-01 and the devices of a group need it, with roots and devices")
		}
		return nil
	}

	otherChallenge := slices.ContainsFunc(p.Challenges, func(m validation.Method) bool { return m != validation.DeviceAttest01 })
	hasHostRules := p.Names.limitsHosts() || slices.ContainsFunc(groups, Group.limitsHosts)
	switch {
	case otherChallenge || hasHostRules:
		return errors.New("attestation: such a provisioner certifies only devices; move names and other challenges to another one")
	case len(a.Roots) == 0:
		return errors.New("attestation.roots: give the roots of apple, of tpm, or of both, in PEM")
	case a.AnyDevice == (len(a.Devices) > 0): // both, or neither
		return errors.New("attestation: either list in devices which ones may enrol, or set any_device to true; an attestation " +
			"shows that a device is genuine, not that it is yours")
	}

	if _, hasTPMs := a.Roots[attest.TPM]; a.AllowSHA1 && !hasTPMs {
		return errors.New("attestation.allow_sha1: it is for TPMs, and there are no roots for tpm")
	}

	for format, roots := range a.Roots {
		if !slices.Contains(attest.Formats, format) || len(roots.Certificates) == 0 {
			return fmt.Errorf("attestation.roots: %s is not a supported format, or has no roots; allowed: apple, tpm",
				quote(string(format)))
		}
	}

	return errors.Join(a.Devices.check("attestation.devices"), a.Deny.check("attestation.deny"))
}

// permitsDevice reports whether an account of a group may order an identifier.
func (p *Provisioner) permitsDevice(g Group, id string) bool {
	a := p.Attestation
	if a == nil || a.denies(id) {
		return false
	}
	if !a.lists(id) {
		return false
	}
	return !g.limitsDevices() || g.Devices.has(id)
}

func (a *Attestation) lists(id string) bool { return a.AnyDevice || a.Devices.has(id) }

// denies reports whether an identifier is shut out. An identifier may end in "/" and the OID of its assigner; an entry without
// that denies it for every assigner.
func (a *Attestation) denies(id string) bool {
	value, _, _ := strings.Cut(id, "/")
	return a.Deny.has(id) || a.Deny.has(value)
}

// RootsEnd returns the time from which one of the formats has no valid root.
func (a *Attestation) RootsEnd() (end time.Time) {
	for _, roots := range a.Roots {
		last := slices.MaxFunc(roots.Certificates, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if end.IsZero() || last.NotAfter.Before(end) {
			end = last.NotAfter
		}
	}
	return end
}

// accepts reports whether a verified attestation entitles its device to an identifier under the current policy.
func (a *Attestation) accepts(r *attest.Result, id string) bool {
	if a == nil || r == nil {
		return false
	}

	// Officers may have removed the root since the attestation was verified.
	rootTrusted := a.Roots[r.Format].Has(r.Root)
	attestsID := slices.Contains(r.Identifiers, id)
	if !rootTrusted || !attestsID {
		return false
	}

	// A device that is denied by its serial number must not get in by its UDID.
	return !slices.ContainsFunc(r.Identifiers, a.denies)
}

// checkProfile returns an error if no device could get a certificate of a profile from an issuer with these name constraints.
func (a *Attestation) checkProfile(profile *certprofile.Profile, limits []*certprofile.Constraints) error {
	if !slices.Contains(profile.Names.Kinds, san.Device) || !profile.FreeCommonName() {
		return phrase.Errorf("profile %s is not for devices; name attested-device, or one with the kind device and subject.common_name any",
			profile.Name)
	}

	isDevice := func(r certprofile.NameRule) bool { return r.Kind == san.Device }
	for _, c := range append(slices.Clip(limits), &profile.Names.Constraints) {
		// The constraints of a certificate say nothing about other kinds; the constraints of a profile refuse them.
		onlyOthers := len(c.Permit) > 0 && !slices.ContainsFunc(c.Permit, isDevice)
		if onlyOthers && !c.Refuses(san.Name{Kind: san.Device, Value: "SAMPLE"}).IsZero() {
			return fmt.Errorf("profile %s or its issuer permits only names of other kinds than device", profile.Name)
		}
	}

	return nil
}

// Warnings tells the officers, before a vote, which devices a provisioner lets in besides the devices that are listed one by one, and which
// roots it newly trusts. earlier is its previous setting, or nil.
func (a *Attestation) Warnings(provisioner string, earlier *Attestation, now time.Time) (out []phrase.Phrase) {
	if a.AnyDevice {
		out = append(out, phrase.Of("provisioner %s lets any device enrol that its roots vouch for, no matter who owns it; "+
			"Apple's root vouches for every Apple device in the world", provisioner))
	}

	for _, entry := range a.Devices {
		if start, open := parseDeviceEntry(entry); open {
			out = append(out, phrase.Of("provisioner %s lets any device enrol whose identifier begins with %s, no matter who owns it",
				provisioner, start))
		}
	}

	for _, format := range attest.Formats {
		for _, root := range a.Roots[format].Certificates {
			isNew := earlier == nil || !earlier.Roots[format].Has(attest.Fingerprint(root))
			if isNew && !now.After(root.NotAfter) {
				out = append(out, phrase.Of("provisioner %s will trust %s to vouch for %s devices until %s; check its SHA-256: %s",
					provisioner, quote(root.Subject.CommonName), format, root.NotAfter.Format(time.DateOnly), attest.Fingerprint(root)))
			}
		}
	}

	return out
}
