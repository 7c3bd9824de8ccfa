package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca/revocation"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/sshca"
	"chancery/sshca/krl"
)

// KeptLists are revocations that were published before a disaster, as clients have kept them.
type KeptLists struct {
	CRLs  []revocation.CRLRequest
	KRLs  []*krl.List
	Grant [32]byte // of the request that names them
}

// IsEmpty reports whether there is no list.
func (l KeptLists) IsEmpty() bool { return len(l.CRLs)+len(l.KRLs) == 0 }

// Imported is the result of importing [KeptLists].
type Imported struct {
	Revoked  int      // how many revocations were missing
	Warnings []string // what was left undone

	Unpublished bool // a CA's key is disabled, so its CRL lacks what was imported
}

// listsPending names the file that exists from the beginning of a recovery with lists until [FinishRecovery] has imported them.
func listsPending(cfg *config.Config) string { return cfg.Ledger.Journal + ".lists-pending" }

// ExpectLists keeps this node's server from starting until [FinishRecovery] has imported these lists. The journal's own mark cannot
// do that, because the import needs a CA that opens. Without lists, it lifts the ban that an earlier attempt has left.
func ExpectLists(cfg *config.Config, lists KeptLists) error {
	if !lists.IsEmpty() {
		return safefile.Write(listsPending(cfg), []byte("chancery recover has not yet imported its lists of revocations.\n"), 0o600)
	}

	if err := os.Remove(listsPending(cfg)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ExpectsLists reports whether the ban of [ExpectLists] is in force.
func ExpectsLists(cfg *config.Config) bool {
	_, err := os.Stat(listsPending(cfg))
	return !errors.Is(err, fs.ErrNotExist)
}

// checkNoListsPending runs before the CA is opened. Opening it appends entries, after which the signed approval would no longer apply.
func checkNoListsPending(cfg *config.Config) error {
	if !ExpectsLists(cfg) {
		return nil
	}
	return exit.Errorf(exit.Verify, "chancery recover has not imported its lists, so revoked certificates would count as valid. Run it "+
		"again with --warrant, or make a new request with the same lists. If it has restored a manifest, delete %s instead, start the "+
		"server where clients cannot reach it, and run chancery ca import-crl and chancery ssh import-krl", listsPending(cfg))
}

// listsSetting names the setting that exists once the lists of a request are imported.
func listsSetting(grant [32]byte) string { return fmt.Sprintf("lists-imported-%x", grant[:16]) }

// HasImportedLists reports whether any node has imported the lists of a request.
func HasImportedLists(ctx context.Context, db *tables.Store, grant [32]byte) (bool, error) {
	_, err := db.Setting(ctx, listsSetting(grant))
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// FinishRecovery opens a recovered CA once. It revokes what the lists have and the database lacks, so that the server never answers
// without that, and has a checkpoint signed.
//
// Commands that root runs sign CRLs, proofs and checkpoints on the database's word about the keys' names, adoptions and recoveries, and
// without witnesses. Such a CRL can last up to 366 days. These commands sign no certificate.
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
		if err := opened.importLists(ctx, lists, &imported); err != nil {
			return imported, err
		}
	}

	opened.publishForWitnessedKeys(ctx)
	return imported, opened.checkpoint.Sign(ctx)
}

// publishForWitnessedKeys signs the CRLs that are due, if the key of a CA has witnesses. These may refuse the recovered log for days,
// and the server could not publish the imported revocations meanwhile.
func (s *openCA) publishForWitnessedKeys(ctx context.Context) {
	isWitnessedCA := func(k hsmstore.KeyInfo) bool { return k.Purpose == audit.PurposeIssuer && k.Witnesses != nil }
	if !slices.ContainsFunc(s.hsm.Keys(), isWitnessedCA) {
		return
	}

	if err := s.crls.FreshCRLs(ctx); err != nil {
		s.log.Warn("some CRLs are left to the server, which needs the witnesses of their keys", "err", err)
	}
}

// importLists lets servers start once all lists are imported. A list that fails does not prevent the import of the others.
func (s *openCA) importLists(ctx context.Context, lists KeptLists, imported *Imported) (err error) {
	audit.Failpoint("recovery-before-lists")
	for _, crl := range lists.CRLs {
		err = errors.Join(err, s.importCRL(ctx, crl, imported))
	}
	for _, list := range lists.KRLs {
		err = errors.Join(err, s.importKRL(ctx, list, imported))
	}
	if err != nil {
		return err
	}

	if _, err := s.setting(ctx, listsSetting(lists.Grant), func() ([]byte, error) { return []byte{1}, nil }); err != nil {
		return err
	}
	return os.Remove(listsPending(s.cfg))
}

// listsRequester is recorded for the revocations. Nobody has authenticated, as for the request of the recovery itself.
const listsRequester = quorum.AdminToken

func (s *openCA) importCRL(ctx context.Context, crl revocation.CRLRequest, imported *Imported) error {
	crl.Requester = listsRequester
	result, err := s.revoker.ImportCRL(ctx, crl)
	imported.Revoked += result.Revoked

	// Only the last step needs the key, which a recovery leaves disabled.
	if s.hasDisabledKey(crl.Issuer) && (err == nil || errors.Is(err, hsmstore.ErrNoKey)) {
		imported.Unpublished = true
		imported.Warnings = append(imported.Warnings, fmt.Sprintf("the key of %s is disabled, so the server publishes the CRL of the "+
			"backup, which lacks later revocations. Once the key is enabled, give your CRL to chancery ca import-crl.", crl.Issuer))
		return nil
	}
	if err != nil {
		return fmt.Errorf("importing a CRL of %s: %w", crl.Issuer, err)
	}
	return nil
}

// hasDisabledKey reports whether a CA's key is stopped, in whatever way.
func (s *openCA) hasDisabledKey(issuer string) bool {
	is, err := s.authority.Registry.Issuer(issuer)
	if err != nil {
		return false
	}

	isStopped := func(k hsmstore.KeyInfo) bool { return k.Name == is.KeyName() && k.State != hsmstore.KeyUsable }
	return slices.ContainsFunc(s.hsm.Keys(), isStopped)
}

func (s *openCA) importKRL(ctx context.Context, list *krl.List, imported *Imported) error {
	missing, err := s.otherKinds.revoked.Missing(ctx, list)
	if err != nil {
		return fmt.Errorf("reading a host's list: %w", err)
	}

	// Nobody signs a host's list, and the revocation of a CA's key would end all its certificates for good.
	others := slices.DeleteFunc(missing, func(r sshca.Revocation) bool {
		k, ours := sshca.KeyWith(s.hsm.Keys(), r.Key)
		inService := ours && k.State == hsmstore.KeyUsable
		if inService {
			imported.Warnings = append(imported.Warnings, fmt.Sprintf("a host's list revokes the SSH CA's own key %s, which was left out. "+
				"If that key was stolen, disable it.", k.Name))
		}
		return inService
	})

	added, err := s.otherKinds.revoked.AddAll(ctx, others, time.Now(), listsRequester, "from a host's list, after a disaster")
	imported.Revoked += len(added)
	if err != nil {
		return fmt.Errorf("importing a host's list: %w", err)
	}
	return nil
}
