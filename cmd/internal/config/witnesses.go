package config

import (
	"fmt"
	"slices"
	"strings"

	"chancery/audit/cosign"
	"chancery/audit/witness"
	"chancery/internal/egress"
)

// WitnessConfig is a witness that cosigns checkpoints.
type WitnessConfig struct {
	// URL is the witness's submission URL.
	URL string `yaml:"url"`

	// PublicKey is the key that the witness publishes, as `NAME+ID+KEY`.
	PublicKey string `yaml:"public_key"`
}

// TypedWitnesses returns the typed form of witnesses.
func (c *LedgerConfig) TypedWitnesses() ([]witness.Witness, error) {
	if len(c.Witnesses) > cosign.MaxWitnesses {
		return nil, fmt.Errorf("ledger.witnesses: there are %d, and at most %d are supported", len(c.Witnesses), cosign.MaxWitnesses)
	}

	var all []witness.Witness
	for i, w := range c.Witnesses {
		key, err := cosign.ParseKey(strings.TrimSpace(w.PublicKey))
		if err != nil {
			return nil, fmt.Errorf("ledger.witnesses[%d].public_key: %w", i, err)
		}
		if slices.ContainsFunc(witness.Keys(all), key.SamePublicKey) {
			return nil, fmt.Errorf("ledger.witnesses[%d].public_key: it is listed twice", i)
		}

		prefix, err := egress.BaseURL(strings.TrimSuffix(w.URL, "/add-checkpoint"))
		if err != nil {
			return nil, fmt.Errorf("ledger.witnesses[%d].url: %w", i, err)
		}

		all = append(all, witness.Witness{Key: key, URL: prefix})
	}
	return all, nil
}

func (c *LedgerConfig) checkWitnesses() error {
	if _, err := networksAt("ledger.allow_networks", c.AllowNetworks); err != nil {
		return err
	}
	_, err := c.TypedWitnesses()
	return err
}
