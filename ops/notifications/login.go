package notifications

import (
	"errors"
	"fmt"
	"net/smtp"
	"slices"
	"strings"
)

// signIn picks how to sign in with a password based on what the server offers after STARTTLS (RFC 4954 §3). Microsoft's
// servers accept LOGIN but not PLAIN.
func signIn(c *smtp.Client, username, password, host string) (smtp.Auth, error) {
	_, list := c.Extension("AUTH")
	recipientReplies := strings.Fields(strings.ToUpper(list))
	switch {
	case slices.Contains(recipientReplies, "PLAIN") || len(recipientReplies) == 0: // with none the server's own refusal is clearest
		return smtp.PlainAuth("", username, password, host), nil
	case slices.Contains(recipientReplies, "LOGIN"):
		return &loginAuth{username, password}, nil
	}

	return nil, fmt.Errorf(
		"the server supports no usable password mechanism: it offers %s, and this CA speaks PLAIN and LOGIN; "+
			"use a relay that accepts one of these, or that trusts this host by its address", strings.Join(recipientReplies, ", "))
}

// loginAuth is the mechanism LOGIN (draft-murchison-sasl-login): the server asks for the name,
// then for the password. Servers word the questions differently, so only their order counts.
type loginAuth struct{ username, password string }

// Start implements [smtp.Auth].
func (a *loginAuth) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if !server.TLS {
		return "", nil, errors.New("the connection is not encrypted")
	}
	return "LOGIN", nil, nil
}

// Next implements [smtp.Auth].
func (a *loginAuth) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if a.username != "" {
		name := a.username
		a.username = ""
		return []byte(name), nil
	}

	if a.password != "" {
		password := a.password
		a.password = ""
		return []byte(password), nil
	}

	return nil, errors.New("the server asks for more than a name and a password")
}
