// Package upgrade lists the steps that an upgrade to this program needs on one installation.
//
// A change that needs a step adds it here, with the condition under which it applies. The changelog lists all steps, including
// those that cannot be detected on the server. deploy/package/preinstall.sh must recognize each required step.
package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore/preupgrade"
	"chancery/dbstore/tables"
	"chancery/feature"
	"chancery/hsmstore/hsmconfig"
	"chancery/signing"
)

// Plan is the result of the check.
type Plan struct {
	From string // the release that has last migrated the database; "": it is newer than every release with steps

	Required []string // the upgrade would stop the server or lock out a client
	Before   []string // to review first
	After    []string
}

// releases lists each release with its newest migration, and the steps from there to the next release.
var releases = []struct {
	name      string
	migration int
	steps     func(*check)
}{
	{"0.1.0", 47, (*check).from010},
	{"0.2.0", 100, (*check).from020},
	{"0.3.0", 200, (*check).from030},
	{"0.4.0", 281, (*check).from040},
	{"0.5.0", 300, (*check).from050},
}

type check struct {
	Plan
	preupgrade.Facts
	cfg      *config.Config
	features feature.Set
	users    admin.History

	unstamped []signing.Unstamped

	lacksSecret  bool // this node has no database secret
	unprotected  bool // no secret protects the database yet
	runningNodes int
}

// Check reads a snapshot of the installation's database.
func Check(ctx context.Context, cfg *config.Config, db *tables.Store) (plan Plan, err error) {
	c := &check{cfg: cfg}
	if c.features, err = cfg.FeaturesOn(); err != nil {
		return plan, err
	}
	if c.Facts, err = preupgrade.Read(ctx, db.DB()); err != nil {
		return plan, err
	}
	if c.users, err = db.Users().UserLists(ctx); err != nil {
		return plan, err
	}
	if err := c.readProtection(ctx, db); err != nil {
		return plan, err
	}
	if c.unstamped, err = db.Signing().Unstamped(ctx); err != nil {
		return plan, err
	}
	return c.plan(), nil
}

func (c *check) plan() Plan {
	for _, release := range releases {
		if c.Migration > release.migration {
			continue
		}
		if c.From == "" {
			c.From = release.name
		}
		release.steps(c)
	}

	c.databaseSecret()
	return c.Plan
}

func add(list *[]string, applies bool, format string, args ...any) {
	if applies {
		*list = append(*list, fmt.Sprintf(format, args...))
	}
}

func (c *check) signsFiles() bool {
	purposes := []audit.Purpose{audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest}
	return slices.ContainsFunc(purposes, func(p audit.Purpose) bool { return c.Purposes[p] })
}

func (c *check) from010() {
	for _, m := range slices.Concat(c.cfg.HSM.Members, c.cfg.HSM.Backups) {
		add(&c.Required, strings.HasPrefix(m.SOPIN, "credential:"),
			"Move the SO PIN of %s out of %s, and change its so_pin; see docs/operating/hsms.md#so-pins",
			m.Name, hsmconfig.ServerCredentials)
	}
}

func (c *check) from020() {
	add(&c.Before, c.cfg.Listen.Admin != "", "With listen.admin, anyone with a server certificate's key can now renew it. "+
		"To forbid that, give the profile requesters without renewal:*")
	add(&c.Before, c.Purposes[audit.PurposeTimestamp] && c.cfg.Signing.TSAPolicy == "",
		"The default timestamp policy changes. To keep the old policy, set signing.tsa_policy")
	add(&c.Before, c.Purposes[audit.PurposeEncryption],
		"Compare the settings of MariaDB, Kubernetes and XKS proxies with docs/encryption/integrations.md")
}

func (c *check) from030() {
	for _, a := range c.Accounts {
		add(&c.Required, a.KeyRevoked, "Give the service account %s a new key, and revoke the old account. "+
			"A certificate for its key is revoked, which now blocks all access with that key", a.Name)

		owner, ownedByUser := strings.CutPrefix(a.Owner, quorum.OfficerRequester(""))
		add(&c.Before, ownedByUser && a.Created.Before(c.users.ReturnedAt(owner)),
			"Transfer the service account %s to the organization, because its owner %s was removed and added again; "+
				"see docs/operating/service-accounts.md#transfer-an-account-to-the-organization", a.Name, owner)
	}

	hasOwnClientProfile := c.Policies["profile/tls-client"] || c.Policies["profile/mtls"]
	add(&c.Before, hasOwnClientProfile && !c.Policies["profile/short-lived"],
		"If you have restricted tls-client or mtls, and ACME clients or mounts use short-lived, activate your own version of short-lived")
	add(&c.Before, len(c.Policies) > 0 || c.cfg.OIDC != nil,
		"Some rules now match more. Compare your policies with \"Policies that now admit more\" in the changelog")
	add(&c.Before, c.signsFiles(), "Add --replace to builds that re-sign rpm or deb packages or kernel modules, "+
		"and --detached to keep detached signatures for newly supported formats")

	add(&c.After, true, "Review the existing rows, which are trusted as they are; see docs/operating/database-secret.md#review-the-rows")
	add(&c.After, c.cfg.CfsslAuth || c.ExternalKeys, "Old copies of the database have external account keys and cfssl_auth tokens "+
		"in plaintext. If others could read a copy, replace them")
	add(&c.After, len(c.cfg.Backup.To) == 0 && !c.cfg.Backup.External,
		"Schedule backups, or set backup.external: true; see docs/operating/backup.md")
	add(&c.After, c.ExternalKeys || c.Policies["enrolment"],
		"Replace what chancery acme eab list and chancery enrol invitations show as orphaned")
	add(&c.After, c.Policies["enrolment"], "If you use Jamf, add the renewal marker; see docs/clients/devices.md#jamf-pro")
	add(&c.After, c.Purposes[audit.PurposeSSHHost], "Upgrade the client on SSH hosts")
	add(&c.After, c.signsFiles(), "Date the compromise of revoked signing certificates with chancery cert revoke --since, "+
		"so that earlier signatures stay valid")
}

func (c *check) from040() {
	add(&c.Before, !strings.HasPrefix(c.cfg.Database, "sqlite:"),
		"Stop all nodes before you upgrade the first, because a rolling upgrade works only from 0.5.0")

	hasLogins := c.Policies["login"] && c.features.Has(feature.Signing)
	add(&c.Before, hasLogins && !c.features.Has(feature.Vault),
		"Review chancery workload list, because CI logins for signing now work even though the feature vault is off")
	add(&c.Before, c.signsFiles(), "Plan to use this release on build machines and approvers' machines too, "+
		"because the signing of JARs, ZIP archives and scripts has changed")

	add(&c.After, c.Policies["server/names"], "Approve the request that moves server/names into its own signing limit")
	add(&c.After, c.ACMEAccounts, "Web servers that were set up with chancery connect or the console do not renew. Run the new commands "+
		"there, and compare other ACME clients with docs/clients/README.md")
}

func (c *check) from050() {
	defer c.namesAndSignatures()
	c.databaseTLS()
	c.adminToken()
	c.algorithms()

	add(&c.Before, true, "Replace the old names of commands and flags in your scripts; see \"Removed names\" in the changelog")
	add(&c.Before, c.signsFiles(), "Check that pipelines which run verify can reach the CRLs, and that folders have no unsigned files")
	add(&c.Before, c.Renewals > 0, "Hosts renew with chancery cert renew (certificates: %d). A host stops renewing if the "+
		"requester of its first certificate has lost access, or if one of its certificates is revoked. "+
		"Its certificate stays valid until it expires", c.Renewals)

	add(&c.After, c.Renewals > 0, "Upgrade the hosts that use chancery cert renew, and install their timers again")
	add(&c.After, c.cfg.HasChildSigner(), "Separate the signer; see docs/operating/upgrade.md#separate-the-signer")
	add(&c.After, true, "Run chancery status, which lists the certificates that have escaped a revocation or no longer renew")
}
