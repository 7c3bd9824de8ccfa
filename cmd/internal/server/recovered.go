package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/revocation"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/sshca"
	"chancery/sshca/krl"
)

// KeptLists are revocations that were published before a disaster, as clients have kept them.
type KeptLists struct {
	CRLs []revocation.CRLRequest
	KRLs []*krl.List
}

// IsEmpty reports whether there is no list.
func (l KeptLists) IsEmpty() bool { return len(l.CRLs)+len(l.KRLs) == 0 }

// Imported is what came of [KeptLists].
type Imported struct {
	Revoked int      // how many revocations were missing
	OwnKeys []string // keys of the SSH CA that a host's list revokes; these revocations were left out
}

// listsPending names the file that exists from the beginning of a recovery with lists until [FinishRecovery] has imported them.
func listsPending(cfg *config.Config) string { return cfg.Ledger.Journal + ".lists-pending" }

// ExpectLists keeps the server from starting until [FinishRecovery] has imported these lists. The journal's own mark cannot do that,
// because the import needs a CA that opens.
func ExpectLists(cfg *config.Config, lists KeptLists) error {
	if lists.IsEmpty() {
		return nil
	}
	return safefile.Write(listsPending(cfg), []byte("chancery recover has not yet imported its lists of revocations.\n"), 0o600)
}

func checkNoListsPending(cfg *config.Config) error {
	file := listsPending(cfg)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return exit.Errorf(exit.Verify, "chancery recover has not imported its lists, so revoked certificates would count as valid. Run it "+
		"again with --warrant. If it refuses, delete %s, start the server, and at once run chancery ca import-crl and chancery ssh "+
		"import-krl", file)
}

// FinishRecovery opens a recovered CA once. It revokes what the lists have and the database lacks, so that the server never answers
// without that, and has a checkpoint signed.
func FinishRecovery(ctx context.Context, cfg *config.Config, o Options, lists KeptLists) (imported Imported, err error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return imported, err
	}

	opened, err := n.open(ctx, func(s *storage) (*openCA, error) { return s.openCA(ctx) })
	if err != nil {
		return imported, err
	}
	defer func() { err = errors.Join(err, opened.close()) }()

	if !lists.IsEmpty() {
		audit.Failpoint("recovery-before-lists")
		if imported, err = opened.importLists(ctx, lists); err != nil {
			return imported, err
		}
		if err := os.Remove(listsPending(cfg)); err != nil {
			return imported, err
		}
	}
	return imported, opened.checkpoint.Sign(ctx)
}

func (s *openCA) importLists(ctx context.Context, lists KeptLists) (imported Imported, err error) {
	// Nobody has authenticated, as for the request of the recovery itself.
	const requester = admin.AdminToken

	for _, crl := range lists.CRLs {
		crl.Requester = requester
		result, err := s.revoker.ImportCRL(ctx, crl)
		if err != nil {
			return imported, fmt.Errorf("importing a CRL of %s: %w", crl.Issuer, err)
		}
		imported.Revoked += result.Revoked
	}

	// Nobody signs a host's list, and the revocation of a CA's key would end all its certificates for good.
	for _, list := range lists.KRLs {
		missing, err := s.otherKinds.revoked.Missing(ctx, list)
		if err != nil {
			return imported, fmt.Errorf("reading a host's list: %w", err)
		}

		others := slices.DeleteFunc(missing, func(r sshca.Revocation) bool {
			k, ours := sshca.KeyWith(s.hsm.Keys(), r.Key)
			inService := ours && k.State == hsmstore.KeyUsable
			if inService {
				imported.OwnKeys = append(imported.OwnKeys, k.Name)
			}
			return inService
		})
		added, err := s.otherKinds.revoked.AddAll(ctx, others, time.Now(), requester, "from a host's list, after a disaster")
		imported.Revoked += len(added)
		if err != nil {
			return imported, fmt.Errorf("importing a host's list: %w", err)
		}
	}

	return imported, nil
}
