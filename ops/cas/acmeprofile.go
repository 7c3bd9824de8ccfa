package cas

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
)

// acmeProfileStep lets ACME clients choose an issuer: it copies a profile for that issuer, and adds the copy to what a provisioner offers.
// All other rules of both stay, so its documents follow from the documents in force.
type acmeProfileStep struct {
	Name        string   `yaml:"name"`
	Issuer      string   `yaml:"issuer"`
	Provisioner string   `yaml:"provisioner"`
	Like        string   `yaml:"like"` // default: the provisioner's own profile
	Keys        []string `yaml:"keys"`
	Description string   `yaml:"description"`

	issuerComes, likeComes bool // an earlier step creates it
	provisioners           feature.PolicyKind
}

func (s *Step) setACMEProfile(r *acmeProfileStep) error {
	if r.Name == "" || r.Issuer == "" {
		return errors.New("acme_profile: give the name of the new profile, and its issuer")
	}

	r.Provisioner = cmp.Or(r.Provisioner, feature.DefaultProvisioner)
	r.Description = cmp.Or(r.Description, "Certificates from "+r.Issuer)
	s.What = fmt.Sprintf("ACME profile %s from %s, offered by the provisioner %s", r.Name, r.Issuer, r.Provisioner)
	s.Action = admin.ChangePolicy
	s.Parameters = policy.Parameters{Changes: []policy.Change{{Kind: ca.ProfilePolicy, Name: r.Name}}} // until the policies are known
	s.acmeProfile = r

	s.Done = func(h *Snapshot) (string, bool, error) {
		if _, exists := h.Issuer(r.Issuer); !exists && !r.issuerComes {
			return "", false, fmt.Errorf("there is no issuer %s, and no earlier step creates it", r.Issuer)
		}
		if r.likeComes && documentIn(h.Policies, ca.ProfilePolicy, r.Like) == nil {
			return "", false, nil
		}
		changes, err := r.changes(h.Policies)
		return "", err == nil && len(changes) == 0, err
	}

	return nil
}

// changes returns the policy changes that are still needed.
func (r acmeProfileStep) changes(all adminapi.PolicyList) (out []policy.Change, err error) {
	text := documentIn(all, feature.ProvisionerPolicy, r.Provisioner)
	if text == nil && r.Provisioner == feature.DefaultProvisioner {
		text = all.DefaultProvisioner
	}
	if text == nil {
		return nil, fmt.Errorf("provisioner %s does not exist; chancery policy list shows those that do", r.Provisioner)
	}

	p, err := r.provisioners.Issuance(r.Provisioner, text)
	if err != nil {
		return nil, err
	}
	if p.Issuer != "" && p.Issuer != r.Issuer {
		return nil, fmt.Errorf("provisioner %s has all its orders signed by %s; first move that setting from its issuer to the issuers of "+
			"its profiles, or name another provisioner", r.Provisioner, p.Issuer)
	}

	profile, err := r.profile(all, cmp.Or(r.Like, p.Default))
	if err != nil {
		return nil, err
	}

	if profile != nil {
		out = append(out, policy.Change{Kind: ca.ProfilePolicy, Name: r.Name, Document: profile})
	}
	if _, offered := p.Profiles[r.Name]; offered {
		return out, nil
	}

	profiles := map[string]string{r.Name: r.Description}
	maps.Copy(profiles, p.Profiles)
	if text, err = withMembers(text, map[string]any{"profiles": profiles}); err != nil {
		return nil, err
	}

	return append(out, policy.Change{Kind: feature.ProvisionerPolicy, Name: r.Provisioner, Document: text}), nil
}

// profile returns the profile as it is to be, or nil if it is in force. In an existing profile, only the keys are changed.
func (r acmeProfileStep) profile(all adminapi.PolicyList, like string) (jsontext.Value, error) {
	members := map[string]any{}
	if r.Keys != nil {
		members["keys"] = r.Keys
	}

	text := documentIn(all, ca.ProfilePolicy, r.Name)
	if text != nil {
		var spec struct {
			Issuers []string `json:"issuers"`
			Keys    []string `json:"keys"`
		}
		if json.Unmarshal(text, &spec) != nil || !slices.Equal(spec.Issuers, []string{r.Issuer}) {
			return nil, fmt.Errorf("profile %s already exists, and is not for %s alone; give the new one another name", r.Name, r.Issuer)
		}
		if r.Keys == nil || slices.Equal(spec.Keys, r.Keys) {
			return nil, nil
		}
	} else {
		if text = documentIn(all, ca.ProfilePolicy, like); text == nil {
			return nil, fmt.Errorf("like: there is no profile %s; chancery profile list shows them", like)
		}
		members["issuers"] = []string{r.Issuer}
		members["description"] = r.Description
	}

	text, err := withMembers(text, members)
	if err != nil {
		return nil, err
	}

	profile, err := certprofile.Read(r.Name, text)
	if err != nil {
		return nil, err
	}
	if !profile.For(certprofile.Requests) {
		return nil, fmt.Errorf("like: profile %s does not certify requests; name one that does, such as tls-server", like)
	}

	return text, nil
}

func documentIn(all adminapi.PolicyList, kind, name string) jsontext.Value {
	for _, p := range all.Policies {
		if p.Kind == kind && p.Name == name {
			return p.Document
		}
	}
	return nil
}

// withMembers returns a document in which some members are replaced.
func withMembers(document jsontext.Value, members map[string]any) (jsontext.Value, error) {
	var old map[string]jsontext.Value
	if err := json.Unmarshal(document, &old); err != nil {
		return nil, err
	}

	for name, value := range old {
		if _, replaced := members[name]; !replaced {
			members[name] = value
		}
	}

	text, err := json.Marshal(members)
	if err != nil {
		return nil, err
	}

	out := jsontext.Value(text)
	if err := out.Canonicalize(); err != nil {
		return nil, err
	}

	return out, nil
}

// NeedsPolicies reports whether the snapshot must have them.
func (c *Ceremony) NeedsPolicies() bool {
	return slices.ContainsFunc(c.Steps, func(s Step) bool { return s.acmeProfile != nil || s.choosesAlgorithm })
}
