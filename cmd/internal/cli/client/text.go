package client

import (
	"fmt"
	"slices"
	"strings"

	"chancery/api"
	"chancery/ca/san"
	"chancery/hsmstore"
	"chancery/internal/serial"
)

// JoinNames lists the names of a certificate on one line. Accounts have their kind, since a UPN looks like an email address.
func JoinNames(names []api.Name) string {
	var out []string
	for _, n := range names {
		out = append(out, san.Name{Kind: san.Kind(n.Type), Value: n.Value}.Typed())
	}
	return strings.Join(out, " ")
}

// Whose returns the names of a certificate, led by its common name unless that is one of them.
func Whose(c api.Summary) string {
	names := c.Names
	if c.CommonName != "" && !slices.ContainsFunc(names, func(n api.Name) bool { return strings.EqualFold(n.Value, c.CommonName) }) {
		names = append([]api.Name{{Value: c.CommonName}}, names...)
	}
	return JoinNames(names)
}

// PlainSerial reads a serial in any notation and returns it in the API's form.
func PlainSerial(s string) (string, error) {
	n, err := serial.Parse(s)
	if err != nil {
		return "", err
	}
	return n.Exact(), nil
}

// WaitsFor says whom a ceremony waits for.
func WaitsFor(one hsmstore.Collection) string {
	if one.Device {
		return "the vendor's quorum at the device, token " + one.Token
	}

	needed, of := 0, hsmstore.PINOfSO
	for _, set := range one.Sets {
		needed, of = max(needed, set.Threshold), set.Of
	}

	what := fmt.Sprintf("shares of the %s, %d of %d received: "+
		"chancery hsm share %s --officer NAME --officer-key FILE --signer FINGERPRINT", of, len(one.Have), needed, one.HSM)
	if one.Lasts() > 0 {
		what += fmt.Sprintf("; they activate it for %v, reason: %q", one.Lasts(), one.Reason)
	}

	return what
}
