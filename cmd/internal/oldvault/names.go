package oldvault

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"chancery/ca/certprofile"
	"chancery/ca/san"
)

// draftNames writes the rules of the mount's role. Where they cannot say the same as Vault's, they allow less, and a note says so.
func (r *Role) draftNames() error {
	s := r.from
	if s.AnyName {
		r.allowHost(r.hosts("", "*")...)
		r.names = append(r.names, "subject:CN=**")
	} else {
		r.draftDomains()
	}

	if s.IPs {
		r.allow(san.IP, "0.0.0.0/0")
		r.allow(san.IP, "::/0")
	}

	for _, uri := range s.URIs {
		r.draftURI(uri)
	}
	if len(r.names) == 0 {
		return errors.New("no name that it allows has a counterpart")
	}

	r.spec.Names.Min = new(0)
	r.spec.Names.Wildcards = s.Wildcards && slices.Contains(r.spec.Names.Kinds, san.DNS)
	r.spec.Names.Permit = outline(r.names)
	return nil
}

func (r *Role) allow(kind san.Kind, pattern string) {
	if rule := string(kind) + ":" + pattern; !slices.Contains(r.names, rule) {
		r.names = append(r.names, rule)
	}
	if !slices.Contains(r.spec.Names.Kinds, kind) {
		r.spec.Names.Kinds = append(r.spec.Names.Kinds, kind)
	}
}

// allowHost also allows mailboxes there, if the role is for mail. Vault allows them in any role.
func (r *Role) allowHost(patterns ...string) {
	for _, pattern := range patterns {
		r.allow(san.DNS, pattern)
		if slices.Contains(r.spec.ExtKeyUsage, "emailProtection") {
			r.allow(san.Email, "*@"+pattern)
		}
	}
}

var hostPattern = regexp.MustCompile(`^([a-z0-9_*-]|\{namespace\}|\{account\})+(\.([a-z0-9_*-]|\{namespace\}|\{account\})+)*$`)

func (r *Role) draftDomains() {
	s := r.from
	if s.Localhost {
		r.allow(san.DNS, "localhost")
	}

	for _, listed := range s.Domains {
		domain, ok := withPlaceholders(listed, s.DomainTemplate)
		domain = strings.ToLower(domain)
		isGlob := strings.Contains(domain, "*")
		switch {
		case !ok || !hostPattern.MatchString(domain) || strings.Contains(domain, "**"):
			r.note("allowed_domains: %q is left out", listed)
		case isGlob && !s.Globs:
			r.note("allowed_domains: %q is left out, as allow_glob_domains is off", listed)
		case isGlob:
			r.allowHost(r.hosts("allowed_domains", domain)...)
		case !s.Bare && !s.Subdomains:
			r.note("allowed_domains: %q is left out, as allow_bare_domains and allow_subdomains are off", listed)
		default:
			if s.Bare {
				r.allowHost(domain)
			}
			if s.Subdomains {
				r.allowHost("**." + domain)
			}
		}
	}
}

func (r *Role) draftURI(listed string) {
	uri, ok := withPlaceholders(listed, r.from.URITemplate)
	scheme, rest, hasScheme := strings.Cut(uri, "://")
	if !ok || !hasScheme || strings.Contains(scheme, "*") || strings.Contains(rest, "**") {
		r.note("allowed_uri_sans: %q is left out; write a rule that begins with a scheme and a host", listed)
		return
	}

	host, path, hasPath := strings.Cut(rest, "/")
	paths := []string{""}
	switch start, isOpen := strings.CutSuffix("/"+path, "/*"); {
	case hasPath && isOpen:
		paths = []string{start + "/**"}
		r.noteNarrower("allowed_uri_sans", listed, start, "/")
	case hasPath:
		paths = []string{"/" + path}
		r.noteNarrower("allowed_uri_sans", listed, path, "/")
	case host == "*":
		paths = append(paths, "/**")
	}

	for _, host := range r.hosts("allowed_uri_sans", host) {
		for _, path := range paths {
			r.allow(san.URI, scheme+"://"+host+path)
		}
	}
}

// hosts translates a pattern of Vault, whose * stands for any text. Ours stays within a label, except as ** in the first place.
func (r *Role) hosts(setting, pattern string) []string {
	if pattern == "*" {
		return []string{"*", "**.*"}
	}
	parent, isOpen := strings.CutPrefix(pattern, "*.")
	r.noteNarrower(setting, pattern, parent, ".")
	if isOpen {
		return []string{"**." + parent}
	}
	return []string{pattern}
}

// noteNarrower notes a pattern that has a * in a part where it cannot cross a separator.
func (r *Role) noteNarrower(setting, pattern, part, separator string) {
	if strings.Contains(part, "*") {
		r.note("%s: a * inside %q no longer matches %q", setting, pattern, separator)
	}
}

// kubernetesTemplate is what Vault's Kubernetes login knows of a caller.
var kubernetesTemplate = regexp.MustCompile(`\{\{\s*identity\.entity\.aliases\.[\w-]+\.metadata\.service_account_(namespace|name)\s*\}\}`)

// withPlaceholders translates the identity templates in a name, and reports whether all have a counterpart.
func withPlaceholders(name string, isTemplate bool) (string, bool) {
	if !isTemplate {
		return name, !strings.ContainsAny(name, "{}")
	}
	ours := kubernetesTemplate.ReplaceAllString(name, "{$1}")
	return strings.ReplaceAll(ours, "{name}", "{account}"), !strings.ContainsAny(kubernetesTemplate.ReplaceAllString(name, ""), "{}")
}

// outline returns rules for the profile that cover the rules of the role, so that they bind ca shadow and callers outside the mount too. It
// returns none if a rule cannot be covered.
func outline(patterns []string) (out []certprofile.NameRule) {
	for _, pattern := range patterns {
		kind, value, _ := strings.Cut(pattern, ":")
		if open := strings.IndexAny(value, "*{"); open >= 0 && kind == string(san.URI) {
			value = value[:strings.LastIndexByte(value[:open], '/')+1]
		} else if open >= 0 {
			value = strings.TrimPrefix(value, "*@")
			if last := strings.LastIndexAny(value, "*}"); last >= 0 {
				_, parent, _ := strings.Cut(value[last:], ".")
				value = "." + parent
			}
		}

		rule, err := certprofile.ParseNameRule(kind + ":" + value)
		if err != nil {
			return nil
		}
		if !slices.Contains(out, rule) {
			out = append(out, rule)
		}
	}

	return out
}
