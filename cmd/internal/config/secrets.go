package config

import (
	"time"

	"chancery/hsmstore/hsmconfig"
)

// Secret returns the secret of the server that a source names, such as file:PATH.
func Secret(source string) (hsmconfig.Secret, error) {
	return hsmconfig.ServerCredentials.Secret(source)
}

// pinSources are where the PINs of a configuration are read from.
type pinSources struct {
	hsmconfig.Credentials

	held   map[string]hsmconfig.Secret // see [Config.BecomeServiceUser]
	signer *hsmconfig.Signer
}

func (c *Config) pinSources() pinSources {
	p := pinSources{Credentials: hsmconfig.ServerCredentials, held: c.held, signer: c.Signer()}
	if !c.HasChildSigner() {
		p.Credentials = hsmconfig.SignerCredentials
	}
	return p
}

// Written implements [hsmconfig.PINSources]. The server's user cannot look into the folder of a signer's PINs.
func (p pinSources) Written(source string) (at time.Time) {
	_ = p.signer.AsItsUser(func() error {
		at = p.Credentials.Written(source)
		return nil
	})
	return at
}

// Secret implements [hsmconfig.PINSources].
func (p pinSources) Secret(source string) (hsmconfig.Secret, error) {
	if s, ok := p.held[source]; ok {
		return s, nil
	}

	read, err := p.Credentials.Secret(source)
	if err != nil {
		return nil, err
	}

	// An operator's command holds the PINs that belong to root, and reads the PINs that belong to the signer as its user.
	return func() (pin string, err error) {
		err = p.signer.AsItsUser(func() (err error) {
			pin, err = read()
			return err
		})
		return pin, err
	}, nil
}
