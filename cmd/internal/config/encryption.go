package config

import (
	"cmp"
	"fmt"
	"time"
)

// EncryptionConfig configures the APIs of AWS KMS, Vault and XKS.
type EncryptionConfig struct {
	// Timeout is the time after which a request to the AWS KMS, Vault or XKS API, or an item of a batch, gets an error that clients
	// retry. It can be from `100ms` to `30s`. Default: `1900ms`.
	Timeout string `yaml:"timeout,omitempty"`
}

// RequestTime is timeout, or its default: long enough to replace an HSM that hangs, shorter than the HTTP server's own timeout.
func (c *EncryptionConfig) RequestTime() time.Duration {
	d, _ := time.ParseDuration(cmp.Or(c.Timeout, "1900ms")) // check refuses the 0 of an error
	return d
}

func (c *EncryptionConfig) check() error {
	if d := c.RequestTime(); d < 100*time.Millisecond || d > 30*time.Second {
		return fmt.Errorf("sealing.timeout: %q is not a duration from 100ms to 30s", c.Timeout)
	}
	return nil
}
