package signlimit

import (
	"errors"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"chancery/admin/patterns"

	"golang.org/x/crypto/ssh"
)

// noSSHSignature completes a message to a certificate that can be parsed.
var noSSHSignature = ssh.Marshal(struct{ Signature []byte }{ssh.Marshal(ssh.Signature{Format: "none"})})

// parseSSH reads an SSH certificate up to its signature (OpenSSH, PROTOCOL.certkeys).
func parseSSH(message []byte) (*ssh.Certificate, error) {
	key, _ := ssh.ParsePublicKey(slices.Concat(message, noSSHSignature)) // nil if it is malformed
	cert, ok := key.(*ssh.Certificate)
	if !ok || len(cert.ValidPrincipals) == 0 {
		return nil, errors.New("the SSH certificate is malformed, or has no principal")
	}
	return cert, nil
}

// principalRules are the rules of [SSH], parsed.
type principalRules struct{ permit, deny []principalRule }

// principalRule is a pattern, or a network.
type principalRule struct {
	pattern string
	network netip.Prefix
}

func readPrincipalRules(rules Rules) (*principalRules, error) {
	read := func(texts []string) (parsed []principalRule) {
		for _, text := range texts {
			// A user's name can begin like the rule for a network, so it stays a pattern too.
			r := principalRule{pattern: text}
			if network, isNetwork := strings.CutPrefix(text, "ip:"); isNetwork {
				r.network, _ = netip.ParsePrefix(network)
			}
			parsed = append(parsed, r)
		}
		return parsed
	}

	if len(rules.Permit) == 0 {
		return nil, errors.New("an allowance for SSH certificates needs principals")
	}
	return &principalRules{permit: read(rules.Permit), deny: read(rules.Deny)}, nil
}

// allows compares what is denied without regard to case, as Windows and the DNS compare names.
func (rules *principalRules) allows(principal string) bool {
	address, _ := netip.ParseAddr(principal) // no network contains the zero value
	permits := func(r principalRule) bool {
		return r.network.Contains(address) || patterns.Glob.Match(r.pattern, principal)
	}
	denies := func(r principalRule) bool {
		return r.network.Contains(address) || patterns.Glob.Match(strings.ToLower(r.pattern), strings.ToLower(principal))
	}
	return slices.ContainsFunc(rules.permit, permits) && !slices.ContainsFunc(rules.deny, denies)
}

func (r *rule) evaluateSSH(cert *ssh.Certificate, clock Clock) misfit {
	a := r.SSH
	if a == nil {
		return misfit{part: partKind}
	}

	if clock.isTooEarly(sshTime(cert.ValidAfter), a.Backdate) {
		return misfit{part: partStart}
	}
	if clock.isTooLate(sshTime(cert.ValidBefore), a.Lifetime) {
		return misfit{part: partEnd}
	}

	for _, principal := range cert.ValidPrincipals {
		if !r.principals.allows(principal) {
			return misfit{partName, principal}
		}
	}

	for _, required := range a.Required {
		if _, has := cert.CriticalOptions[required.Name]; !has {
			return misfit{partConstraints, required.Name}
		}
	}
	if m := evaluateOptions(a.Required, cert.CriticalOptions); m != fits {
		return m
	}
	return evaluateOptions(a.Extensions, cert.Extensions)
}

// sshTime converts seconds since 1970. It caps values that would overflow a time, and so come out as early times.
func sshTime(seconds uint64) time.Time { return time.Unix(int64(min(seconds, math.MaxInt64/4)), 0) }

func evaluateOptions(allowed []Option, options map[string]string) misfit {
	for name, value := range options {
		allows := func(o Option) bool { return o.Name == name && (o.AnyValue || o.Value == value) }
		if !slices.ContainsFunc(allowed, allows) {
			return misfit{partOption, name}
		}
	}
	return fits
}
