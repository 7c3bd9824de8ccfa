package devices

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Identity is all by which a certificate names its holder.
type Identity struct {
	Names   []san.Name
	Subject dn.Name
}

const (
	subjectPrefix = "subject:"
	maxNames      = 100
)

// ReadIdentity reads names as users type them, and attributes written like subject:CN=Jane Doe. Errors: *refusal.Error.
func ReadIdentity(texts []string) (id Identity, err error) {
	if len(texts) == 0 || len(texts) > maxNames {
		return id, refusal.New(refusal.BadName, "names", "give 1 to %d names", maxNames)
	}
	for _, text := range texts {
		if err := id.add(strings.TrimSpace(text)); err != nil {
			return id, err
		}
	}
	return id, nil
}

var (
	attributeStart = regexp.MustCompile(`^/?[A-Za-z]+=[^@]*$`)
	nextAttribute  = regexp.MustCompile(`[,/]\s*[A-Za-z]+=`)
)

func (id *Identity) add(text string) error {
	attribute, inSubject := strings.CutPrefix(text, subjectPrefix)
	if !inSubject {
		spaced := strings.Contains(text, " ") && !san.IsManagedID(text)
		if attributeStart.MatchString(text) || spaced {
			return refusal.New(refusal.BadName, "names", "%q is not a name; write a part of the subject like subject:CN=Jane Doe",
				refusal.Clip(text))
		}
		n, err := san.Typed(text)
		if err == nil && !slices.Contains(id.Names, n) {
			id.Names = append(id.Names, n)
		}
		return err
	}

	kind, value, _ := strings.Cut(attribute, "=")
	kind, err := dn.TypeNamed(kind)
	if err != nil || value == "" {
		return refusal.New(refusal.BadName, "names", "%q is not an attribute; write it like subject:CN=Jane Doe", refusal.Clip(text))
	}
	if nextAttribute.MatchString(value) {
		return refusal.New(refusal.BadName, "names", "%q has several attributes; give each its own subject:", refusal.Clip(text))
	}

	a := dn.Attribute{Type: kind, Value: value}
	if why := a.Problem(); why != "" {
		return refusal.New(refusal.BadName, "names", "%q cannot be used in a certificate: %s", refusal.Clip(value), why)
	}
	id.Subject = append(id.Subject, a)
	return nil
}

// Texts returns the texts that [ReadIdentity] reads.
func (id Identity) Texts() (texts []string) {
	for _, n := range id.Names {
		texts = append(texts, n.String())
	}
	for _, a := range id.Subject {
		texts = append(texts, subjectPrefix+a.String())
	}
	return texts
}

// repeatedBy reports whether an attribute only says again what one of the names says.
func (id Identity) repeatedBy(a dn.Attribute) bool {
	return (a.Type == dn.CN || a.Type == dn.Email) && slices.ContainsFunc(id.Names, func(n san.Name) bool {
		return n.Value == a.Value || n.Kind == san.DNS && san.IsASCII(a.Value) && n.Value == strings.ToLower(a.Value)
	})
}

// beyondNames returns the attributes that say more than the names.
func (id Identity) beyondNames() dn.Name {
	return id.Subject.Filter(func(a dn.Attribute) bool { return !id.repeatedBy(a) })
}

// lacks returns the first name or attribute of another identity that this one does not have, or "".
func (id Identity) lacks(other Identity) string {
	for _, n := range other.Names {
		if !slices.Contains(id.Names, n) {
			return n.String()
		}
	}

	for _, a := range other.Subject {
		if !slices.Contains(id.Subject.Values(a.Type), a.Value) && !id.repeatedBy(a) {
			return subjectPrefix + a.String()
		}
	}

	return ""
}

// Templates are names with values in braces, like dns:{serial}.net.example.
type Templates []string

var (
	variable = regexp.MustCompile(`\{[^{}]*\}`)
	// A value cannot leave its place: in a host or URI it is one label or segment.
	oneLabel = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?$`)
	oneWord  = regexp.MustCompile(`^[\pL\pN][\pL\pN_.@+'-]*$`)
)

// Fill returns the identity of the device with these values. Errors: *refusal.Error.
func (t Templates) Fill(values map[string]string) (Identity, error) {
	var texts []string
	for _, text := range t {
		form := oneWord
		if strings.HasPrefix(text, "dns:") || strings.HasPrefix(text, "uri:") {
			form = oneLabel
		}

		for _, sign := range variable.FindAllString(text, -1) {
			value := values[strings.Trim(sign, "{}")]
			if !form.MatchString(value) {
				return Identity{}, refusal.New(refusal.BadName, "names", "the provisioner's name %s cannot be made with %q as %s",
					text, refusal.Clip(value), sign)
			}
			text = strings.ReplaceAll(text, sign, value)
		}

		texts = append(texts, text)
	}

	return ReadIdentity(texts)
}

// sample fills the templates with made-up values.
func (t Templates) sample() (Identity, error) {
	return t.Fill(map[string]string{"serial": "X1", "udid": "X2", "username": "jane", "email": "jane@example.org"})
}

func (t Templates) check(known []string) error {
	if len(t) == 0 {
		return errors.New("names is empty; say what each device is called, like dns:{serial}.net.example or subject:CN={serial}")
	}

	for _, text := range t {
		kind, _, _ := strings.Cut(text, ":")
		if !slices.Contains([]string{"dns", "email", "uri", "upn", "subject"}, kind) {
			return fmt.Errorf("names: %q must begin with dns:, email:, uri:, upn: or subject: in lower case", refusal.Clip(text))
		}
		for _, sign := range variable.FindAllString(text, -1) {
			if !slices.Contains(known, strings.Trim(sign, "{}")) {
				return fmt.Errorf("names: there is no %s; allowed in braces: %s", refusal.Clip(sign), strings.Join(known, ", "))
			}
		}
	}

	if !variable.MatchString(strings.Join(t, " ")) {
		return errors.New("names: all devices would get the same; use {serial}")
	}
	if _, err := t.sample(); err != nil {
		return fmt.Errorf("names: %s", refusal.As(err).Detail)
	}

	return nil
}

// checkAgainst refuses names of a kind that a profile does not give.
func (t Templates) checkAgainst(profile *certprofile.Profile) error {
	id, err := t.sample()
	if err != nil {
		return err
	}
	for _, n := range id.Names {
		if !slices.Contains(profile.Names.Kinds, n.Kind) {
			return fmt.Errorf("profile %s allows no names of the kind %s", profile.Name, n.Kind)
		}
	}
	return id.checkSubject(profile)
}

func (id Identity) checkSubject(profile *certprofile.Profile) error {
	for _, a := range id.Subject {
		if !profile.Takes(a.Type) && profile.Template == "" {
			return refusal.New(refusal.BadName, "names", "profile %s takes no %s from requests", profile.Name, a.Type)
		}
	}
	return nil
}
