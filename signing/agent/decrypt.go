package agent

import (
	"bytes"
	"context"
	"crypto/rsa"
	"errors"
)

// Decrypter decrypts with a key of the cluster.
type Decrypter interface {
	// Decrypt removes OAEP padding, or PKCS #1 v1.5 padding if oaep is nil. Errors wrap ErrRefused or ErrCiphertext if retrying would not
	// help.
	Decrypt(ctx context.Context, key string, ciphertext []byte, oaep *rsa.OAEPOptions) ([]byte, error)
}

// ErrCiphertext is the error that a [Decrypter] wraps when the ciphertext is invalid.
var ErrCiphertext = errors.New("invalid ciphertext")

// Mechanisms that decrypt (PKCS #11 v2.40, pkcs11t.h).
const (
	ckmRSAPKCS = 0x1
	ckmRSAOAEP = 0x9
)

// decryption is a decryption in progress. It keeps a result that did not fit, so that asking again is not another use of the key.
type decryption struct {
	key                   *Key
	oaep                  *rsa.OAEPOptions
	ciphertext, plaintext []byte
}

func (c *client) decryptInit(in *reader, _ *answer) error {
	s, err := c.session(in)
	if err != nil {
		return err
	}

	number := in.number32()
	parameters := in.consume(uint64(max(0, len(in.rest)-8)))
	o, err := c.object(in.number())
	s.decrypting = nil

	var oaep *rsa.OAEPOptions
	switch {
	case number == cancel:
		return nil
	case err != nil || o.key == nil || !o.key.Decrypts:
		return ckrKeyInvalid
	case number == ckmRSAOAEP:
		if oaep = readOAEP(parameters); oaep == nil {
			return ckrMechanismParamInvalid
		}
	case number != ckmRSAPKCS:
		return ckrMechanismInvalid
	}

	s.decrypting = &decryption{key: o.key, oaep: oaep}
	return nil
}

// readOAEP reads CK_RSA_PKCS_OAEP_PARAMS, after the presence byte of newer clients. It returns nil for unknown hashes.
func readOAEP(parameters []byte) *rsa.OAEPOptions {
	in := reader{rest: bytes.TrimPrefix(parameters, []byte{1})}
	hash, mgf, _ := in.number(), in.number(), in.number()
	oaep := &rsa.OAEPOptions{Label: in.readBytes()}
	for numbers, h := range hashes {
		if numbers.hash == hash {
			oaep.Hash = h
		}
		if numbers.mgf == mgf {
			oaep.MGFHash = h
		}
	}

	if in.short || oaep.Hash == 0 || oaep.MGFHash == 0 {
		return nil
	}

	return oaep
}

func (c *client) decrypt(in *reader, a *answer) error {
	s, err := c.session(in)
	ciphertext := in.array()
	room, asksSize := in.buffer()
	op := s.decrypting
	switch {
	case err != nil:
		return err
	case op == nil:
		return ckrNotInitialized
	case asksSize: // a bound is enough (PKCS #11 v2.40 §5.2)
		a.length(op.key.size())
		return nil
	}

	if op.ciphertext == nil || !bytes.Equal(op.ciphertext, ciphertext) {
		if err = c.mayUse(op.key.Name); err == nil {
			op.plaintext, err = c.agent.Decrypter.Decrypt(c.ctx, op.key.Name, ciphertext, op.oaep)
		}
		if err != nil {
			s.decrypting = nil
			c.log.Warn("not decrypted", "key", op.key.Name, "err", err)
			return serverFailure(err)
		}

		op.ciphertext = ciphertext
		c.log.Info("decrypted", "key", op.key.Name)
	}

	a.array(op.plaintext, room)
	if int(room) >= len(op.plaintext) {
		s.decrypting = nil
	}

	return nil
}
