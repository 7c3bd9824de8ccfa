package scep

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"fmt"

	"chancery/audit"
	"chancery/ca"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/gather"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/certfile"
)

// raKey is the key to which devices encrypt. It certifies nothing.
type raKey interface {
	ca.OwnKey
	// open returns the content key in an envelope, or a random one.
	open(ctx context.Context, p *devices.Provisioner, e keyuse.Envelope) ([]byte, error)
	sign(ctx context.Context, p *devices.Provisioner, attributes []byte) ([]byte, error)
}

// authority is the registration authority (RA) of a provisioner.
type authority struct {
	key         raKey
	public      *rsa.PublicKey
	certificate *x509.Certificate
}

// authority returns the RA, with a certificate of the issuer that signs for the provisioner now.
func (s *Server) authority(ctx context.Context, p *devices.Provisioner) (ra authority, err error) {
	if err := s.Devices.PrepareSCEP(ctx, p); err != nil {
		return ra, err
	}
	key, err := p.RAKey(s.Keys)
	if err != nil {
		return ra, err
	}
	ra.key = clusterKey{key, &s.uses}
	if key.Purpose() == audit.PurposeSecret {
		if ra.key, err = s.softwareKey(ctx, key); err != nil {
			return ra, err
		}
	}
	cert, err := ca.CertificateOfOwnKey(ctx, s.CA, s.Devices.Issuer(ctx, p), ra.key, devices.RAProfile)
	if err != nil {
		return ra, fmt.Errorf("certifying key %s: %s", key.Name(), err.Error()) // no refusal of it is the device's fault
	}
	ra.public = ra.key.Public().(*rsa.PublicKey) // the purpose has no other algorithms
	ra.certificate, err = certfile.Parse(cert.DER)
	return ra, err
}

// clusterKey has the purpose envelope.
type clusterKey struct {
	*hsmstore.Key
	uses *gather.Gatherer
}

func (k clusterKey) open(ctx context.Context, p *devices.Provisioner, e keyuse.Envelope) ([]byte, error) {
	return k.use(ctx, p, "open", e.Message())
}

func (k clusterKey) sign(ctx context.Context, p *devices.Provisioner, attributes []byte) ([]byte, error) {
	return k.use(ctx, p, "sign", attributes)
}

func (k clusterKey) use(ctx context.Context, p *devices.Provisioner, action string, message []byte) ([]byte, error) {
	lane := gather.Lane{Key: k.Key, Op: audit.OpEnvelope}
	done, err := k.uses.Do(ctx, lane, gather.Use{Message: message, Action: action, Requester: string(devices.SCEP) + ":" + p.Name})
	return done.Value, err
}
