package setup

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"net/netip"
	"strings"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/ops/requests"
)

// DeviceWish is a provisioner of devices as a form or flags give it.
type DeviceWish struct {
	Names           []string // see [NameRules]
	Protocols       []string
	Profile, Issuer string
	Key             string // for SCEP
}

// Document returns the provisioner, unchecked.
func (w DeviceWish) Document() ([]byte, error) {
	p := devices.Provisioner{Profile: w.Profile, Issuer: w.Issuer, Names: NameRules(w.Names...), SCEP: devices.SCEPSettings{Key: w.Key}}
	for _, protocol := range w.Protocols {
		p.Protocols = append(p.Protocols, devices.Protocol(strings.ToLower(strings.TrimSpace(protocol))))
	}
	return json.Marshal(p)
}

// NameRules reads lists of rules as people type them: a domain stands for all hosts below it, and networks and mailboxes need no kind.
func NameRules(lists ...string) []string {
	rules := Names(lists...)
	for i, text := range rules {
		rules[i] = nameRule(text)
	}
	return rules
}

// Names splits lists at lines, commas and spaces. A line about the subject can contain the last two.
func Names(lists ...string) (names []string) {
	for line := range strings.Lines(strings.Join(lists, "\n")) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "subject:") {
			names = append(names, line)
			continue
		}
		names = append(names, strings.Fields(strings.NewReplacer(",", " ", "、", " ").Replace(line))...)
	}
	return names
}

func nameRule(text string) string {
	if address, err := netip.ParseAddr(text); err == nil {
		return "ip:" + netip.PrefixFrom(address, address.BitLen()).String()
	}
	if _, err := netip.ParsePrefix(text); err == nil {
		return "ip:" + text
	}
	switch {
	case text == "*" || strings.Contains(text, ":"):
		return text
	case strings.Contains(text, "/"): // a mistyped network, which is then refused as one
		return "ip:" + text
	case strings.Contains(text, "@"):
		return "email:" + text
	case strings.Contains(text, "*"):
		return "dns:" + strings.ToLower(text)
	}
	return "dns:**." + strings.Trim(strings.ToLower(text), ".")
}

// planDevices plans a provisioner of devices, and the key that its SCEP needs.
func (s *Service) planDevices(set *policy.Set, p *requests.ConnectParameters) error {
	if p.TokenDigest+p.Profile != "" || p.Days != 0 || len(p.Domains) > 0 || p.AWS || p.VendorBackup || p.Provisioner == nil {
		return refuse("use", "for devices, give a name and a provisioner, and at most the purpose of its key")
	}
	if err := s.planDocument(set, p); err != nil {
		return err
	}
	provisioner, err := p.DeviceProvisioner()
	if err != nil {
		return err
	}
	if err := s.planSCEPKey(provisioner, p); err != nil {
		return err
	}
	if err := s.checkPolicy(*p); err != nil {
		return refuse("provisioner", "%v", err)
	}
	return nil
}

// planDocument checks the policy of a wish, and compares it with the one in force.
func (s *Service) planDocument(set *policy.Set, p *requests.ConnectParameters) error {
	document, err := s.Policies.Book.Canonical(p.Use.PolicyKind(), p.Name, p.Provisioner)
	if refused := refusal.As(err); refused != nil && refused.Field == "name" {
		return refuse("name", "%v", err)
	} else if refused != nil {
		return refuse("provisioner", "%s", refused.Detail)
	}
	if err != nil {
		return err
	}
	p.Provisioner = document
	if now, exists := set.Find(p.Use.PolicyKind(), p.Name); exists {
		p.Replaces = now.Leaf
		p.Unchanged = bytes.Equal(now.JSON, document)
	}
	return nil
}

// planSCEPKey sets key, purpose and algorithm: those of the key that scep.key names, or of the one to generate.
func (s *Service) planSCEPKey(provisioner *devices.Provisioner, p *requests.ConnectParameters) error {
	if !provisioner.Serves(devices.SCEP) {
		if p.Key+p.Purpose+p.Algorithm != "" {
			return refuse("purpose", "only SCEP needs a key; add scep to the protocols, or leave out what describes a key")
		}
		return nil
	}
	if p.Key != "" && p.Key != provisioner.SCEP.Key {
		return refuse("key", "the provisioner names its key, as scep.key")
	}
	p.Key = provisioner.SCEP.Key
	if key, exists := s.Policies.KeyNamed(p.Key); exists {
		return useSCEPKey(provisioner, key, p)
	}
	p.Purpose = cmp.Or(p.Purpose, audit.PurposeEnvelope.String())
	switch p.Purpose {
	case audit.PurposeEnvelope.String():
		p.Algorithm = cmp.Or(p.Algorithm, devices.KeyAlgorithm)
	case audit.PurposeSecret.String():
		p.Algorithm = cmp.Or(p.Algorithm, keyalg.HMAC256)
	default:
		return refuse("purpose", "a key with the purpose %s cannot be connected for %s", refusal.Clip(p.Purpose), p.Use)
	}
	p.Generate = []string{p.Key}
	return s.checkNewKeys(*p)
}

func useSCEPKey(provisioner *devices.Provisioner, key hsmstore.KeyInfo, p *requests.ConnectParameters) error {
	if key.State != hsmstore.KeyUsable {
		return refuse("key", "key %s is not usable; enable it, or name another key", p.Key)
	}
	purpose := key.Purpose.String()
	asWished := cmp.Or(p.Purpose, purpose) == purpose && cmp.Or(p.Algorithm, key.Algorithm) == key.Algorithm
	if !asWished || provisioner.CheckKeyPurpose(key.Purpose) != nil {
		return refuse("key", "key %s exists with the purpose %s and the algorithm %s; name another key (--key)",
			p.Key, purpose, key.Algorithm)
	}
	p.Purpose = purpose
	p.Algorithm = key.Algorithm
	return nil
}
