package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/ca/revocation"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/sshca"
	"chancery/sshca/krl"
)

// KeptLists are revocations that were published before a disaster, as clients have kept them.
type KeptLists struct {
	CRLs []revocation.CRLRequest
	KRLs []*krl.List
}

// FinishRecovery opens a recovered CA once. It revokes what the lists have and the database lacks, so that the server never answers
// without that, and has a checkpoint signed. It returns how many revocations were missing.
func FinishRecovery(ctx context.Context, cfg *config.Config, o Options, lists KeptLists) (revoked int, err error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return 0, err
	}

	opened, err := n.open(ctx, func(s *storage) (*openCA, error) { return s.openCA(ctx) })
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, opened.close()) }()

	if revoked, err = opened.importLists(ctx, lists); err != nil {
		return revoked, err
	}
	return revoked, opened.checkpoint.Sign(ctx)
}

func (s *openCA) importLists(ctx context.Context, lists KeptLists) (revoked int, err error) {
	// Nobody has authenticated, as for the request of the recovery itself.
	const requester = admin.AdminToken

	for _, crl := range lists.CRLs {
		crl.Requester = requester
		result, err := s.revoker.ImportCRL(ctx, crl)
		if err != nil {
			return revoked, fmt.Errorf("importing a CRL of %s: %w", crl.Issuer, err)
		}
		revoked += result.Revoked
	}

	// Nobody signs a host's list, and the revocation of a CA's key would end all its certificates for good.
	var ownKeys []string
	for _, list := range lists.KRLs {
		missing, err := s.otherKinds.revoked.Missing(ctx, list)
		if err != nil {
			return revoked, fmt.Errorf("reading a host's list: %w", err)
		}

		others := slices.DeleteFunc(missing, func(r sshca.Revocation) bool {
			k, ours := sshca.KeyWith(s.hsm.Keys(), r.Key)
			inService := ours && k.State == hsmstore.KeyUsable
			if inService {
				ownKeys = append(ownKeys, k.Name)
			}
			return inService
		})
		added, err := s.otherKinds.revoked.AddAll(ctx, others, time.Now(), requester, "from a host's list, after a disaster")
		revoked += len(added)
		if err != nil {
			return revoked, fmt.Errorf("importing a host's list: %w", err)
		}
	}

	if len(ownKeys) > 0 {
		return revoked, fmt.Errorf("a host's list revokes the SSH CA's own key %s, which was left out. If that key was stolen, disable it",
			strings.Join(ownKeys, " and "))
	}
	return revoked, nil
}
