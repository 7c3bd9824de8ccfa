package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"chancery/audit/witness"
)

// WitnessConfig is a witness that cosigns checkpoints.
type WitnessConfig struct {
	URL       string `yaml:"url"`        // its submission prefix
	PublicKey string `yaml:"public_key"` // NAME+ID+KEY
}

// maxWitnesses keeps a checkpoint with cosignatures of ML-DSA below the 64 KiB that every release of chancery-verify reads.
const maxWitnesses = 16

// TypedWitnesses returns the typed form of witnesses.
func (c *LedgerConfig) TypedWitnesses() ([]witness.Witness, error) {
	if len(c.Witnesses) > maxWitnesses {
		return nil, fmt.Errorf("ledger.witnesses: there are %d, and at most %d are supported", len(c.Witnesses), maxWitnesses)
	}

	var all []witness.Witness
	for i, w := range c.Witnesses {
		key, err := witness.ParseKey(strings.TrimSpace(w.PublicKey))
		if err != nil {
			return nil, fmt.Errorf("ledger.witnesses[%d].public_key: %w", i, err)
		}
		if slices.ContainsFunc(witness.Keys(all), key.SamePublicKey) {
			return nil, fmt.Errorf("ledger.witnesses[%d].public_key: it is listed twice", i)
		}

		// The URL is not echoed, because it may hold a password.
		prefix, err := url.Parse(strings.TrimSuffix(w.URL, "/add-checkpoint"))
		if err != nil || !isPlainHTTP(prefix) {
			return nil, fmt.Errorf("ledger.witnesses[%d].url: it must be https://HOST or https://HOST/PATH, without user name and query", i)
		}

		all = append(all, witness.Witness{Key: key, URL: prefix})
	}
	return all, nil
}

func isPlainHTTP(u *url.URL) bool {
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && u.User == nil && u.RawQuery == "" && u.Fragment == ""
}

func (c *LedgerConfig) checkWitnesses() error {
	if _, err := networksAt("ledger.allow_networks", c.AllowNetworks); err != nil {
		return err
	}
	_, err := c.TypedWitnesses()
	return err
}
