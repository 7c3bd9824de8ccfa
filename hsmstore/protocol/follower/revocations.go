package follower

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/logentry"
	"chancery/internal/safefile"
)

// Each issuer has an append-only file with a line for each revocation and each end of a hold, because the signer cannot tell from an entry
// whether its issuer is a root:
//
//	<serial in hex> <shard> <until> <reason> <time> <entry> <blocked key, quoted>
const revocationLine = "%x %d %d %q %d %d %q\n"

// The reasons that begin and end a hold (RFC 5280 §5.3.1).
const (
	hold    = "certificateHold"
	release = "removeFromCRL"
)

func revocationIn(index uint64, e logentry.Entry) protocol.Revocation {
	r := protocol.Revocation{
		Issuer: e.Hash(logentry.TagIssuer), Serial: e.Get(logentry.TagSerial), Shard: e.Number(logentry.TagShard), Entry: index,
		Until: int64(e.Number(logentry.TagListedUntil)), At: int64(e.Number(logentry.TagRevokedAt)),
		Reason: string(e.Get(logentry.TagReason)), Blocked: e.Get(logentry.TagBlocked),
	}
	if e.Op == logentry.OpRelease {
		r.Reason = release
	}
	return r
}

func revocationsPath(folder protocol.SignerFolder, issuer [32]byte) string {
	return path(folder, fmt.Sprintf("revoked-%x", issuer))
}

// linesByIssuer encodes revocations for their files.
func linesByIssuer(revocations []protocol.Revocation) map[[32]byte][]byte {
	lines := map[[32]byte][]byte{}
	for _, r := range revocations {
		if len(r.Serial) > 0 {
			lines[r.Issuer] = fmt.Appendf(lines[r.Issuer], revocationLine, r.Serial, r.Shard, r.Until, r.Reason, r.At, r.Entry, r.Blocked)
		}
	}
	return lines
}

func appendRevocations(folder protocol.SignerFolder, revocations []protocol.Revocation) error {
	for issuer, lines := range linesByIssuer(revocations) {
		if err := appendShared(revocationsPath(folder, issuer), lines); err != nil {
			return fmt.Errorf("recording revocations: %w", err)
		}
	}
	return nil
}

func appendShared(path string, lines []byte) error {
	if err := protocol.Share(path); err != nil {
		return err
	}

	// Reading removes a line that a crash has torn.
	if last, err := lastByte(path); err == nil && last != '\n' {
		if _, err := safefile.ReadShared(path); err != nil {
			return err
		}
	}
	return safefile.AppendShared(path, lines)
}

func lastByte(path string) (byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	var last [1]byte
	if _, err := f.Seek(-1, io.SeekEnd); err != nil {
		return 0, err
	}
	_, err = f.Read(last[:])
	return last[0], err
}

func replaceRevocations(folder protocol.SignerFolder, roots [][32]byte, revocations []protocol.Revocation) error {
	lines := linesByIssuer(revocations)
	for _, root := range roots {
		if err := safefile.Write(revocationsPath(folder, root), lines[root], protocol.SharedMode); err != nil {
			return fmt.Errorf("recording revocations: %w", err)
		}
	}
	return nil
}

// Revoked returns the serial numbers of an issuer that the audit log has revoked, by their hex, and when that last changed.
func Revoked(folder protocol.SignerFolder, issuer [32]byte) (revoked map[string]protocol.Revocation, since time.Time, err error) {
	path := revocationsPath(folder, issuer)
	text, err := safefile.ReadShared(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, since, nil
	}
	if err != nil {
		return nil, since, fmt.Errorf("reading revocations: %w", err)
	}

	revoked = map[string]protocol.Revocation{}
	for line := range bytes.Lines(text) {
		var r protocol.Revocation
		_, err := fmt.Sscanf(string(line), revocationLine, &r.Serial, &r.Shard, &r.Until, &r.Reason, &r.At, &r.Entry, &r.Blocked)
		if err != nil {
			return nil, since, fmt.Errorf("%s is damaged; restore the file: %w", path, err)
		}

		// Only a hold can end. No later entry moves a revocation to another shard, or shortens its time on CRLs.
		serial := fmt.Sprintf("%x", r.Serial)
		earlier, isRevoked := revoked[serial]
		switch {
		case r.Reason == release && earlier.Reason == hold:
			delete(revoked, serial)
		case r.Reason == release:
		case !isRevoked:
			revoked[serial] = r
		default:
			if r.Reason != hold {
				earlier.Reason = r.Reason
				earlier.Entry = r.Entry
				earlier.Blocked = r.Blocked
			}
			earlier.Until = max(earlier.Until, r.Until)
			revoked[serial] = earlier
		}
	}

	info, err := os.Stat(path)
	if err != nil {
		return nil, since, fmt.Errorf("reading revocations: %w", err)
	}
	return revoked, info.ModTime(), nil
}

// removeFromCRL is the reason with which a delta CRL ends a hold (RFC 5280 §5.3.1).
const removeFromCRL = 8

var oidDeltaCRLIndicator = asn1.ObjectIdentifier{2, 5, 29, 27}

// CheckCRL refuses a TBSCertList unless it lists exactly the revoked serial numbers of its shard. Those that have expired are optional, and
// a delta CRL needs none. algorithm is the DER of the key's AlgorithmIdentifier.
func CheckCRL(tbs, algorithm []byte, revoked map[string]protocol.Revocation, now time.Time) error {
	// The library parses only signed CRLs, so an empty signature is added.
	der, err := asn1.Marshal([]asn1.RawValue{{FullBytes: tbs}, {FullBytes: algorithm}, {Tag: asn1.TagBitString, Bytes: []byte{0}}})
	if err != nil {
		return err
	}
	crl, err := x509.ParseRevocationList(der)
	if err != nil {
		return fmt.Errorf("the root's CRL is malformed: %w", err)
	}

	listed := map[string]bool{}
	for _, e := range crl.RevokedCertificateEntries {
		serial := fmt.Sprintf("%x", e.SerialNumber.Bytes())
		_, isRevoked := revoked[serial]
		if lists := e.ReasonCode != removeFromCRL; lists != isRevoked || e.SerialNumber.Sign() <= 0 {
			return fmt.Errorf("the root's CRL and the audit log disagree on whether serial %s is revoked", serial)
		}
		listed[serial] = true
	}

	for _, e := range crl.Extensions {
		if e.Critical && e.Id.Equal(oidDeltaCRLIndicator) {
			return nil
		}
	}

	for serial, r := range revoked {
		if r.Until > now.Unix() && !listed[serial] && coversShard(crl, r.Shard) {
			return fmt.Errorf("the root's CRL lacks serial %s, which the audit log has revoked", serial)
		}
	}
	return nil
}

// coversShard reports whether a client could take a CRL for the CRL of a shard.
func coversShard(crl *x509.RevocationList, shard uint64) bool {
	urls := logformat.DistributionPoints(crl)
	return len(urls) == 0 || slices.ContainsFunc(urls, func(url string) bool {
		n, known := logformat.ShardOfURL(url)
		return !known || n == shard
	})
}
