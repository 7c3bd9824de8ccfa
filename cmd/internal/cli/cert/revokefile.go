package cert

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/certfile"
	"chancery/internal/serial"
	"chancery/web/problem"
)

// files extracts file names from the arguments: certificates that are revoked by their own bytes.
func files(args []string) (serials, paths []string) {
	for _, a := range args {
		_, err := serial.Parse(a)
		if info, serr := os.Stat(a); err != nil && serr == nil && info.Mode().IsRegular() {
			paths = append(paths, a)
		} else {
			serials = append(serials, a)
		}
	}
	return serials, paths
}

// serialsOf replaces the files among the arguments with the serials of their certificates.
func serialsOf(args []string) ([]string, error) {
	serials, paths := files(args)
	for _, path := range paths {
		certs, unreadable := certificatesToRevoke(path)
		if err := errors.Join(unreadable...); err != nil {
			return nil, err
		}
		for _, cert := range certs {
			serials = append(serials, serial.Number{Octets: cert.SerialNumber.Bytes()}.Exact())
		}
	}

	return serials, nil
}

// certificatesToRevoke returns the end-entity certificates of a file: CA certificates beside them are only their chains. Of a
// file with CA certificates alone, it returns the first. A certificate that cannot be read is an error, but the others are still
// returned.
func certificatesToRevoke(path string) (leaves []*x509.Certificate, unreadable []error) {
	b, err := command.ReadLargeFile(path)
	if err != nil {
		return nil, []error{err}
	}
	all, err := certfile.Certificates(b)
	if err != nil {
		return nil, []error{fmt.Errorf("%s: %w", path, err)}
	}

	var authorities []*x509.Certificate
	for i, der := range all {
		cert, err := certfile.Parse(der)
		switch {
		case err != nil:
			unreadable = append(unreadable, fmt.Errorf("%s: certificate %d cannot be read: %w", path, i+1, err))
		case cert.SerialNumber.Sign() < 0 && !cert.IsCA:
			unreadable = append(unreadable, fmt.Errorf("%s: certificate %d has a negative serial, which no CRL can name", path, i+1))
		case cert.IsCA, cert.Version == 1 && bytes.Equal(cert.RawSubject, cert.RawIssuer): // such a root has no extensions
			authorities = append(authorities, cert)
		default:
			leaves = append(leaves, cert)
		}
	}

	if len(leaves) == 0 && unreadable == nil {
		return authorities[:1], nil
	}

	return leaves, unreadable
}

// revokeFiles revokes the certificates of files. A file that cannot be read or is refused must not keep the others valid, so its error goes
// into skipped; stop is any other.
func (v *revoker) revokeFiles(c *cobra.Command, paths []string, sum *revocationView) (skipped, stop error) {
	for _, path := range paths {
		certs, unreadable := certificatesToRevoke(path)
		skipped = errors.Join(skipped, errors.Join(unreadable...))
		sum.refused += len(unreadable)

		for _, cert := range certs {
			err := v.revokeCertificate(c, cert, sum)
			if err == nil {
				continue
			}

			err = fmt.Errorf("%s: serial %x: %w", path, cert.SerialNumber, err)
			if answer, ok := errors.AsType[client.StatusError](err); !ok || !slices.Contains(refusalsOfOne, answer.Status) {
				return skipped, err
			}

			skipped = errors.Join(skipped, err)
			sum.refused++
		}
	}

	return skipped, nil
}

// refusalsOfOne are the statuses that concern one certificate, and say nothing about the next.
var refusalsOfOne = []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusConflict}

// revokeCertificate sends the certificate itself. The server may have no entry for it, as after a restore: the certificate
// proves that the CA has signed it.
func (v *revoker) revokeCertificate(c *cobra.Command, cert *x509.Certificate, sum *revocationView) error {
	text := pem.EncodeToMemory(&pem.Block{Type: certfile.Certificate, Bytes: cert.Raw})
	which := serial.Number{Octets: cert.SerialNumber.Bytes()}.Exact()
	body := api.RevokeRequest{
		Reason: v.reason, Comment: v.comment, Certificate: string(text), Only: v.only, SameKey: v.same, Since: v.since,
	}

	out, err := v.r.Post(c.Context(), api.RevokeCertificate.For(which), body)
	answer, _ := errors.AsType[client.StatusError](err)
	if answer.Kind == problem.Unpublished {
		sum.add(oneRevoked(answer.Already, answer.SameKey, answer.Error()))
		return nil
	}
	if answer.Kind == problem.HSMConflict && v.since == nil { // it is revoked, but not all that it covers
		sum.add(oneRevoked(answer.Already, answer.SameKey))
	}
	if err != nil {
		return err
	}

	sum.SameKey = slices.DeleteFunc(sum.SameKey, func(o api.Summary) bool { return o.Serial == out.Serial && o.Issuer == out.Issuer })
	sum.add(oneRevoked(out.Already, out.SameKey, out.Unpublished...))
	sum.Revoked += out.Others
	sum.Also = append(sum.Also, out.Also...)
	return nil
}

func oneRevoked(already bool, sameKey []api.Summary, unpublished ...string) revocationView {
	if already {
		return revocationView{Already: 1, SameKey: sameKey, Unpublished: unpublished}
	}
	return revocationView{Revoked: 1, SameKey: sameKey, Unpublished: unpublished}
}
