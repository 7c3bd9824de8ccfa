package config

import (
	"crypto/x509"
	"fmt"

	"chancery/internal/exit"
)

// SigningConfig configures file signing.
type SigningConfig struct {
	// TSAPolicy is the policy OID in timestamps (RFC 3161 §2.1). Programs written in Go cannot read an OID with a number above
	// 2147483647. By default it is 1.2.840.113556.1.8000.2554, followed by numbers from the audit log ID. Clients may also ask for the
	// earlier default, which begins with 2.25.
	TSAPolicy string `yaml:"tsa_policy,omitempty"`

	// TSARate is the number of timestamps per second that `/tsa` gives to all anonymous clients together. Default: `50`.
	TSARate int `yaml:"tsa_rate,omitempty"`

	// Workloads is refused by a server, because only a `login` policy can admit CI jobs. A backup that has this setting can be restored.
	Workloads []any `yaml:"workloads,omitempty"`

	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which CI systems, the identity providers of
	// logins, outside timestamp services and the CRLs of other CAs may be.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`

	// Spool is the directory for files that are uploaded to be signed. By default it is the system's temporary
	// directory.
	Spool string `yaml:"spool,omitempty"`

	// MaxFile is the size of the largest upload, in MiB. Default: `2048`.
	MaxFile int64 `yaml:"max_file,omitempty"`
}

// CheckNoWorkloads refuses signing.workloads. Reading a configuration does not, so that a recovery can use the one in an older backup.
func (c *SigningConfig) CheckNoWorkloads() error {
	if len(c.Workloads) == 0 {
		return nil
	}
	return exit.Errorf(exit.Config, "config: signing.workloads is not supported, because it bypasses the officers. Give each job a login "+
		"(chancery connect NAME --for github or --for gitlab), name that login in the signing policies, and then remove the setting; "+
		"see CHANGELOG.md")
}

func (c *SigningConfig) check() error {
	if _, err := x509.ParseOID(c.TSAPolicy); c.TSAPolicy != "" && err != nil {
		return fmt.Errorf("signing.tsa_policy: %q is not an OID like 1.3.6.1.4.1.99999.1", c.TSAPolicy)
	}
	if c.MaxFile < 0 || c.MaxFile > 1<<20 {
		return fmt.Errorf("signing.max_file: %d is not a number of MiB from 1 to %d", c.MaxFile, 1<<20)
	}
	if c.TSARate < 0 {
		return fmt.Errorf("signing.tsa_rate: %d is not a number of time-stamps per second", c.TSARate)
	}
	return nil
}

// StampsPerSecond is tsa_rate, or its default.
func (c *SigningConfig) StampsPerSecond() int {
	if c.TSARate == 0 {
		return 50
	}
	return c.TSARate
}

// MaxFileBytes returns the largest file that is signed here, in bytes.
func (c *SigningConfig) MaxFileBytes() int64 {
	if c.MaxFile == 0 {
		return 2 << 30
	}
	return c.MaxFile << 20
}
