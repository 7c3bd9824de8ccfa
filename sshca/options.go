package sshca

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"go.step.sm/crypto/sshutil"
	"golang.org/x/crypto/ssh"

	"chancery/audit"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// The extensions and critical options of a role are written as ssh-keygen -O takes them: NAME, or NAME=VALUE. OpenSSH's extensions have no
// value, and sshd refuses a certificate that gives them a value (auth-options.c). Other vendors' extensions are named NAME@DOMAIN, such as
// the extension login@github.com, by which GitHub finds the account.
var (
	// usualExtensions are the extensions that ssh-keygen gives.
	usualExtensions   = slices.Sorted(maps.Keys(sshutil.DefaultExtensions(sshutil.UserCert)))
	opensshExtensions = append(slices.Clone(usualExtensions), "no-touch-required")
	opensshCritical   = []string{verifyRequired} // the other two are members of a role

	vendorName = regexp.MustCompile(`^\w[\w.-]*@[A-Za-z0-9][A-Za-z0-9.-]*$`)
	// optionValue has no quotes, commas or spaces, by which a requester's value could leave its place in the text around it.
	optionValue = regexp.MustCompile(`^[\pL\pN_][\pL\pM\pN_.@:/+-]*$`)
)

const (
	verifyRequired = "verify-required"

	maxOptions = 32
	maxOption  = 1024 // bytes
)

func optionName(option string) string {
	name, _, _ := strings.Cut(option, "=")
	return name
}

func isVendors(option string) bool { return vendorName.MatchString(optionName(option)) }

// vendors returns the options that are not OpenSSH's own.
func vendors(options []string) []string {
	return slices.DeleteFunc(slices.Clone(options), func(option string) bool { return !isVendors(option) })
}

func (r *Role) checkOptions() error {
	if r.Signer.Type == Host {
		if r.Domain+r.ForceCommand != "" || r.Extensions != nil || r.CriticalOptions != nil || r.SourceAddress != nil {
			return errors.New("domain, extensions, critical_options, force_command and source_address are for users")
		}
		return nil
	}
	if r.Renewal != nil {
		return errors.New("renewal is for hosts; users ask again")
	}

	if r.Extensions == nil {
		r.Extensions = usualExtensions
	}
	if err := checkOptionList(r.Extensions, opensshExtensions); err != nil {
		return fmt.Errorf("extensions: %w", err)
	}
	if err := checkOptionList(r.CriticalOptions, opensshCritical); err != nil {
		return fmt.Errorf("critical_options: %w", err)
	}

	if audit.Text(r.ForceCommand, maxOption) != r.ForceCommand {
		return errors.New("force_command must be one line of at most 1024 bytes")
	}
	if r.SourceAddress != nil && len(r.SourceAddress) == 0 {
		return errors.New("source_address is empty; list networks, or leave it out to allow all")
	}
	for _, text := range r.SourceAddress {
		if !isSourceAddress(text) {
			return phrase.Errorf("source_address: %q is not a network like 10.0.0.0/8, or one address", refusal.Clip(text))
		}
	}

	if strings.ContainsAny(r.Domain, "@* ") {
		return errors.New("domain is what follows the @ of an address, like corp.example")
	}

	return nil
}

// isSourceAddress follows sshd, which refuses a certificate in which a network has host bits or an address a zone (addrmatch.c).
func isSourceAddress(text string) bool {
	if address, err := netip.ParseAddr(text); err == nil {
		return address.Zone() == ""
	}
	network, err := netip.ParsePrefix(text)
	return err == nil && network == network.Masked()
}

func checkOptionList(options, ofOpenSSH []string) error {
	named := map[string]bool{}
	for _, option := range options {
		if slices.Contains(ofOpenSSH, option) {
			continue
		}

		name := optionName(option)
		switch {
		case name == "force-command" || name == "source-address":
			return errors.New("force_command and source_address are fields of the role")
		case !isVendors(option):
			return phrase.Errorf("%q is not one of OpenSSH's (%s), nor a vendor's like login@github.com=VALUE",
				refusal.Clip(option), strings.Join(ofOpenSSH, ", "))
		case audit.Text(option, maxOption) != option || len(named) == maxOptions:
			return phrase.Errorf("list at most %d of vendors, each one line of at most %d bytes", maxOptions, maxOption)
		case len(variable.FindAllString(option, -1)) > 1:
			return phrase.Errorf("%q has several names in braces, so two requesters could get one value", refusal.Clip(option))
		case named[name]:
			return fmt.Errorf("%s is listed twice", name)
		}
		named[name] = true
	}

	return nil
}

// checkKeyType refuses a key on which an option of the role would have no effect. sshd asks for verification only of a FIDO token's
// signature (userauth_pubkey in auth2-pubkey.c), so any other key would escape it.
func (r *Role) checkKeyType(key ssh.PublicKey) error {
	ofToken := strings.HasPrefix(key.Type(), "sk-")
	if slices.Contains(r.CriticalOptions, verifyRequired) && !ofToken {
		return refusal.New(refusal.BadPublicKey, "public_key",
			"role %s has verify-required, which needs the key of a FIDO token: ssh-keygen -t ed25519-sk -O verify-required", r.Name)
	}
	return nil
}

// HasExtension reports whether the role has the extension that a request names, whatever its value.
func (r *Role) HasExtension(asked string) bool {
	return slices.ContainsFunc(r.Extensions, func(own string) bool { return optionName(own) == optionName(asked) })
}

// permissions returns the extensions and critical options that an order gets. The order can leave extensions out, and can repeat the role's
// values, but never chooses a value: a server takes it as the CA's word on who this is.
func (r *Role) permissions(o Order, values map[string]string) (none ssh.Permissions, err error) {
	wanted := slices.DeleteFunc(slices.Clone(r.Extensions), func(own string) bool {
		isAsked := slices.ContainsFunc(o.Extensions, func(asked string) bool { return optionName(asked) == optionName(own) })
		return o.Extensions != nil && !isAsked
	})

	var p ssh.Permissions
	if p.Extensions, err = r.fillOptions(wanted, values); err != nil {
		return none, err
	}
	if p.CriticalOptions, err = r.fillOptions(r.CriticalOptions, values); err != nil {
		return none, err
	}

	if r.ForceCommand != "" {
		p.CriticalOptions["force-command"] = r.ForceCommand
	}
	if r.SourceAddress != nil {
		p.CriticalOptions["source-address"] = strings.Join(r.SourceAddress, ",")
	}

	if err := r.checkAsked("extensions", o.Extensions, p.Extensions); err != nil {
		return none, err
	}
	if err := r.checkAsked("critical_options", o.CriticalOptions, p.CriticalOptions); err != nil {
		return none, err
	}

	return p, nil
}

// fillOptions puts the requester's values into options. An option for which there is no such value is refused, since leaving the option out
// could lift a limit.
func (r *Role) fillOptions(options []string, values map[string]string) (map[string]string, error) {
	all := map[string]string{}
	for _, option := range options {
		name, text, _ := strings.Cut(option, "=")
		if sign := variable.FindString(text); sign != "" {
			value := values[strings.Trim(sign, "{}")]
			if !optionValue.MatchString(value) {
				return nil, refusal.New(refusal.NotAllowed, "role", "role %s writes %s into %s, and you have no such value of one word",
					r.Name, sign, name)
			}
			text = strings.Replace(text, sign, value, 1)
		}
		all[name] = text
	}
	return all, nil
}

// checkAsked refuses an order for an option that the certificate lacks, or has with another value.
func (r *Role) checkAsked(field string, asked []string, given map[string]string) error {
	for _, option := range asked {
		name, value, _ := strings.Cut(option, "=")
		own, has := given[name]
		if !has {
			return refusal.New(refusal.NotAllowed, field, "role %s does not have %q; leave it out, or use another role",
				r.Name, refusal.Clip(name))
		}
		if value != "" && value != own {
			return refusal.New(refusal.NotAllowed, field, "role %s gives %s the value %q; a request cannot choose another",
				r.Name, name, own)
		}
	}
	return nil
}

// OptionTexts returns the extensions or critical options of a certificate as a role writes them, in order.
func OptionTexts(options map[string]string) (texts []string) {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if options[name] == "" {
			texts = append(texts, name)
		} else {
			texts = append(texts, name+"="+options[name])
		}
	}
	return texts
}
