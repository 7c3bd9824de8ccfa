package recovery

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/ca/certpath"
	"chancery/ca/revocation"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/sshca"
	"chancery/sshca/krl"
)

func (s *Site) hasLists() bool { return len(s.inputs.CRLs)+len(s.inputs.KRLs) > 0 }

// keptLists checks the CRLs and the lists of SSH hosts that the operator has named, and describes them. issuers are the certificates
// of the CAs, by name.
func (s *Site) keptLists(issuers map[string][]byte) (lists server.KeptLists, found []string, err error) {
	for _, crl := range s.inputs.CRLs {
		issuer, entries, err := signerOfCRL(crl, issuers)
		if err != nil {
			return lists, nil, exit.With(exit.Usage, err)
		}
		lists.CRLs = append(lists.CRLs, revocation.CRLRequest{Issuer: issuer, DER: crl.Bytes})
		found = append(found, fmt.Sprintf("a CRL of %s with %d revocations, SHA-256 %x", issuer, entries, sha256.Sum256(crl.Bytes)))
	}

	for _, file := range s.inputs.KRLs {
		list, err := krl.Parse(file.Bytes)
		if err == nil {
			err = sshca.CheckImportable(list)
		}
		if err != nil {
			return lists, nil, exit.Errorf(exit.Usage, "%s: %w", file.From, err)
		}
		lists.KRLs = append(lists.KRLs, list)
		entries := len(list.Entries())
		found = append(found, fmt.Sprintf("an SSH host's list with %d revocations, SHA-256 %x", entries, sha256.Sum256(file.Bytes)))
	}

	slices.Sort(found)
	return lists, found, nil
}

// signedLists is [Site.keptLists] for the lists of an approval. They must be exactly the lists that the officers saw.
func (ap *applier) signedLists(issuers map[string][]byte, signed []string) (server.KeptLists, error) {
	lists, found, err := ap.keptLists(issuers)
	if err != nil {
		return lists, err
	}

	for _, line := range signed {
		if !slices.Contains(found, line) {
			return lists, exit.Errorf(exit.Usage, "the officers signed for %s; name that file again, as for the request", line)
		}
	}
	for _, line := range found {
		if !slices.Contains(signed, line) {
			return lists, exit.Errorf(exit.Auth, "the officers did not sign for %s; leave it out, or make a new request", line)
		}
	}

	lists.Grant = ap.approval.SignedApproval.Grant()
	return lists, nil
}

// signerOfCRL returns the CA that signed a CRL, and the number of its entries. It refuses a CRL that could not be imported.
func signerOfCRL(crl inputs.List, issuers map[string][]byte) (name string, entries int, err error) {
	list, err := certfile.ParseCRL(crl.Bytes)
	if err != nil {
		return "", 0, err
	}

	for _, name := range slices.Sorted(maps.Keys(issuers)) {
		cert, err := certfile.Parse(issuers[name])
		if err != nil || certpath.CheckCRL(list, cert) != nil {
			continue
		}

		if _, err := revocation.ReadImportable(crl.Bytes, cert, time.Now()); err != nil {
			return "", 0, fmt.Errorf("%s: %w", crl.From, err)
		}
		return name, len(list.RevokedCertificateEntries), nil
	}
	return "", 0, fmt.Errorf("%s has a CRL that no CA in the backup has signed. If that CA is newer than the backup, leave the file out, "+
		"and use chancery ca import-crl afterwards", crl.From)
}

func issuersIn(ctx context.Context, db *tables.Store) (map[string][]byte, error) {
	all, err := db.CA().Issuers(ctx)
	issuers := map[string][]byte{}
	for _, issuer := range all {
		issuers[issuer.Name] = issuer.DER
	}
	return issuers, err
}

// finish opens the CA once, for the lists and the first checkpoint of a new HSM, and says what it did.
func (ap *applier) finish(ctx context.Context, lists server.KeptLists) (done []string, err error) {
	imported, err := server.FinishRecovery(ctx, ap.cfg, ap.env.serverOptions(), lists)
	if err != nil {
		return nil, fmt.Errorf("the CA is recovered, but the last step has failed: %w. Fix that and start the server, "+
			"which says if lists are still to be imported", err)
	}

	if ap.hasLists() {
		outcome := "they are in force again."
		if imported.Unpublished {
			outcome = "they are recorded, but not all are on a CRL yet."
		}
		done = append(done, fmt.Sprintf("Missing revocations found in the lists: %d; %s", imported.Revoked, outcome))
	}
	for _, warning := range imported.Warnings {
		done = append(done, "WARNING: "+warning)
	}
	return done, nil
}
