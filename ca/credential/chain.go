package credential

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
)

// checkChain refuses every member of a renewal chain that has been revoked. A revocation covers all members, so this matters while it is
// under way, and for the members that have escaped it.
func (c *Checker) checkChain(ctx context.Context, origin Origin) error {
	revoked, err := c.Inventory.RevokedInChain(ctx, origin.Serial)
	if err != nil {
		return err
	}
	if revoked != "" {
		return &Denial{Why: fmt.Sprintf("certificate %s of its renewal chain is revoked or on hold", revoked)}
	}
	return nil
}

// checkEnd refuses a certificate that already lasts until the end of its chain. An earlier one was shortened to fit its issuer.
func checkEnd(record *ca.Certificate, origin Origin) error {
	if origin.Ends.IsZero() || record.NotAfter.Before(origin.Ends) {
		return nil
	}
	return &Denial{Why: fmt.Sprintf("it was issued until %s, and not as renewable; request a new one, with --renewable if it is to renew",
		origin.Ends.Format(time.RFC3339))}
}

// checkRequester refuses a certificate whose first requester could not have it issued again. Otherwise a stolen credential would live on in
// the certificates that it has obtained.
func checkRequester(ctx context.Context, creators admin.Creators, record *ca.Certificate, origin Origin) error {
	if origin.Requester == UnknownRequester {
		return nil
	}

	access, err := admin.ParseOrigin(origin.Access)
	if err != nil {
		return err
	}

	// The time matters only if the access is not known. It then rules out a service account that has taken over the name since.
	creator := admin.Creator{Requester: origin.Requester, Origin: access, At: record.NotBefore.Add(certprofile.MaxBackdate)}
	requester, err := creators.Creator(ctx, creator)
	ended := errors.Is(err, admin.ErrAccessEnded)
	if err != nil && !ended {
		return fmt.Errorf("looking for the requester of certificate %s: %w", origin.Serial, err)
	}

	if ended || !requester.May(rbac.IssueCertificates, record.Resource()) {
		return &Denial{Why: fmt.Sprintf("%s requested it, and no longer has access; request a new one", origin.Requester)}
	}
	return nil
}
