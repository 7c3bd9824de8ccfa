package local

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"chancery/ca/certpath"
	"chancery/ca/revocation"
	"chancery/cmd/internal/remains"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/sshca/krl"
)

// keptLists checks the CRLs and the lists of SSH hosts that the operator has named, and describes them. issuers are the certificates
// of the CAs, by name.
func (d *disaster) keptLists(issuers map[string][]byte) (lists server.KeptLists, found []string, err error) {
	for _, crl := range d.left.CRLs {
		issuer, entries, err := signerOfCRL(crl, issuers)
		if err != nil {
			return lists, nil, exit.With(exit.Usage, err)
		}
		lists.CRLs = append(lists.CRLs, revocation.CRLRequest{Issuer: issuer, DER: crl.Bytes})
		found = append(found, fmt.Sprintf("%s: a CRL of %s, whose revocations (%d) will be in force", crl.From, issuer, entries))
	}

	for _, file := range d.left.KRLs {
		list, err := krl.Parse(file.Bytes)
		if err != nil {
			return lists, nil, exit.Errorf(exit.Usage, "%s: %w", file.From, err)
		}
		lists.KRLs = append(lists.KRLs, list)
		entries := len(list.Entries())
		found = append(found, fmt.Sprintf("%s: an SSH host's list, whose revocations (%d) will be in force", file.From, entries))
	}
	return lists, found, nil
}

// signerOfCRL returns the CA that signed a CRL, and the number of its entries.
func signerOfCRL(crl remains.List, issuers map[string][]byte) (name string, entries int, err error) {
	list, err := certfile.ParseCRL(crl.Bytes)
	if err != nil {
		return "", 0, err
	}

	for _, name := range slices.Sorted(maps.Keys(issuers)) {
		cert, err := certfile.Parse(issuers[name])
		if err == nil && certpath.CheckCRL(list, cert) == nil {
			return name, len(list.RevokedCertificateEntries), nil
		}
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
func (d *disaster) finish(ctx context.Context, lists server.KeptLists) (done []string, err error) {
	revoked, err := server.FinishRecovery(ctx, d.cfg, d.options(), lists)
	if err != nil {
		return nil, fmt.Errorf("the CA is back, but the last step has failed: %w. Mend that and start the server. Then import any lists, "+
			"with chancery ca import-crl and chancery ssh import-krl", err)
	}

	if len(lists.CRLs)+len(lists.KRLs) > 0 {
		done = append(done, fmt.Sprintf("The lists had %d revocations that were missing; they are in force again.", revoked))
	}
	return done, nil
}
