package scep

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"fmt"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/clienterror"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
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

	cert, err := s.CA.CertificateOfOwnKey(ctx, s.Devices.Issuer(ctx, p), ra.key, devices.RAProfile)
	if err != nil {
		return ra, uncertified(key.Name(), err)
	}

	ra.public = ra.key.Public().(*rsa.PublicKey) // the purpose has no other algorithms
	ra.certificate, err = certfile.Parse(cert.DER)
	return ra, err
}

// errUncertified means that the CA refuses a certificate to the RA's key.
var errUncertified = clienterror.New("the key of SCEP gets no certificate", clienterror.Unavailable,
	"the key to which devices encrypt gets no certificate, so SCEP is out of service; chancery status tells an operator how to fix it")

// uncertified keeps only the text of a refusal, because the device would otherwise be blamed for it.
func uncertified(key string, err error) error {
	if refused := refusal.As(err); refused != nil {
		return fmt.Errorf("%w: key %s: %s", errUncertified, key, refused.Detail)
	}
	return fmt.Errorf("certifying key %s: %w", key, err)
}

// CheckRA returns the refusal that the RA's key would meet when the next request needs its certificate, or nil. It creates neither a
// key nor a certificate. Any other error means that the check could not be made.
func (s *Server) CheckRA(ctx context.Context, p *devices.Provisioner, issuer string) error {
	key, err := s.Keys.Key(p.SCEP.Key)
	if err != nil {
		return err
	}

	var certified ca.OwnKey = key
	if key.Purpose() == audit.PurposeSecret {
		if certified, err = s.existingSoftwareKey(ctx, key); err != nil {
			return err
		}
	}

	return s.CA.CheckCertificateOfOwnKey(ctx, issuer, certified, devices.RAProfile)
}

// clusterKey has the purpose envelope.
type clusterKey struct {
	*hsmstore.Key
	uses *batching.Batcher
}

func (k clusterKey) open(ctx context.Context, p *devices.Provisioner, e keyuse.Envelope) ([]byte, error) {
	// A request begins here. If only its certificate were refused, devices that try again would keep the HSMs busy with decrypting.
	// Requests from Intune are not refused at either step.
	if p.Intune == nil {
		if err := k.CheckLoad(hsmstore.ClassAPI); err != nil {
			return nil, err
		}
	}
	return k.use(ctx, p, "open", e.Message())
}

func (k clusterKey) sign(ctx context.Context, p *devices.Provisioner, attributes []byte) ([]byte, error) {
	return k.use(ctx, p, "sign", attributes)
}

func (k clusterKey) use(ctx context.Context, p *devices.Provisioner, action string, message []byte) ([]byte, error) {
	lane := batching.Lane{Key: k.Key, Op: audit.OpEnvelope}
	done, err := k.uses.Do(ctx, lane, batching.Use{Message: message, Action: action, Requester: string(devices.SCEP) + ":" + p.Name})
	return done.Value, err
}
