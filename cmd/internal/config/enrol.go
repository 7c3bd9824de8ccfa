package config

import (
	"fmt"
	"strings"
)

// EnrolConfig is what devices need of the server's configuration; the rest is in their provisioners.
type EnrolConfig struct {
	// ESTURL is the address at which devices reach `listen.est`. By default it has the host of `public_url` and the port of
	// `listen.est`.
	ESTURL string `yaml:"est_url,omitempty"`

	// IntuneSecrets holds a secret reference to the client secret of each application that is registered for Intune, by its client ID.
	IntuneSecrets map[string]string `yaml:"intune_secrets,omitempty"`

	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which Intune may be.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`
}

func (e EnrolConfig) check() error {
	seen := map[string]bool{}
	for id, place := range e.IntuneSecrets {
		if seen[strings.ToLower(id)] {
			return fmt.Errorf("enrol.intune_secrets.%s: it is listed twice, in different case", strings.ToLower(id))
		}
		seen[strings.ToLower(id)] = true
		if _, err := Secret(place); err != nil {
			return fmt.Errorf("enrol.intune_secrets.%s: %w", id, err)
		}
	}

	_, err := networksAt("enrol.allow_networks", e.AllowNetworks)
	return err
}

// IntuneSecret reads a client secret as it is now, so that replacing its file needs no restart.
func (e EnrolConfig) IntuneSecret(clientID string) (string, error) {
	for id, place := range e.IntuneSecrets {
		if !strings.EqualFold(id, clientID) { // a GUID (RFC 9562 §4)
			continue
		}
		read, err := Secret(place)
		if err != nil {
			return "", err
		}
		secret, err := read()
		return strings.TrimSpace(secret), err // unlike a PIN, a secret of Entra has no spaces
	}

	return "", fmt.Errorf("the setting enrol.intune_secrets has no secret for client_id %s; add it, and restart the server", clientID)
}
