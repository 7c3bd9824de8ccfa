package oldca

import (
	"bytes"
	"strings"

	"chancery/internal/certfile"
)

// readFile reads certificates and CRLs, PEM, PKCS #7 or DER.
func readFile(where string, b []byte, yield Yield) error {
	all, err := certfile.Objects(b)
	if err != nil {
		return yield(nil, &Mistake{where, err.Error()})
	}

	for _, one := range all {
		at := where
		if len(all) > 1 {
			at += ", " + one.Where
		}

		switch {
		case one.Kind == certfile.Certificate:
			err = readCertificate(at, one.Bytes, yield)
		case one.Kind == certfile.CRL:
			err = readCRL(at, one.Bytes, yield)
		case one.Kind == "": // DER has no label that says what it is
			if _, err = certfile.ParseCRL(one.Bytes); err == nil {
				err = readCRL(at, one.Bytes, yield)
			} else {
				err = readCertificate(at, one.Bytes, yield)
			}
		case strings.HasSuffix(one.Kind, "PRIVATE KEY"), strings.HasSuffix(one.Kind, "PARAMETERS"),
			strings.HasSuffix(one.Kind, "CERTIFICATE REQUEST"), one.Kind == "PUBLIC KEY":
			// These are often in one file with a certificate, and are skipped.
		default:
			err = yield(nil, &Mistake{at, "a PEM block " + one.Kind + " contains neither a certificate nor a CRL"})
		}

		if err != nil {
			return err
		}
	}

	return nil
}

func readCertificate(where string, der []byte, yield Yield) error {
	c := &Certificate{Where: where, DER: bytes.Clone(der)}
	if err := c.complete(); err != nil {
		return yield(nil, &Mistake{where, err.Error()})
	}
	return yield(c, nil)
}

// readCRL gives the entries of a CRL. It says nothing of when their certificates expire.
func readCRL(where string, der []byte, yield Yield) error {
	l, err := certfile.ParseCRL(der)
	if err != nil {
		return yield(nil, &Mistake{where, "it contains no readable CRL: " + err.Error()})
	}

	for _, e := range l.RevokedCertificateEntries {
		if e.SerialNumber.Sign() <= 0 {
			if err := yield(nil, &Mistake{where, "the serial of one of its entries is not positive"}); err != nil {
				return err
			}
			continue
		}
		if err := yield(&Certificate{Where: where, Serial: e.SerialNumber.Bytes(), RevokedAt: e.RevocationTime, Reason: e.ReasonCode},
			nil); err != nil {
			return err
		}
	}

	return nil
}
