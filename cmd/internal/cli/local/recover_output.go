package local

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/cmd/internal/recovery"
	"chancery/cmd/internal/server"
	"chancery/feature"
	"chancery/internal/plaintext"
)

// This file formats the plans and results of package recovery.

func formatSitePlan(p *recovery.Plan, howToSign string) string {
	var b strings.Builder
	writeList(&b, "Found", p.Found)

	if p.Restore != nil {
		writeList(&b, "Warnings", p.Restore.Warnings)
		plaintext.Printf(&b, "\nNo database is left, so the manifest would be restored into a new installation, with a new audit log and\n"+
			"%s as its only HSM. If you have a backup or a copy of the database, name it instead: much more can be recovered.\n\n",
			p.Restore.HSM)
		b.WriteString(formatRestorePlan(p.Restore, howToSign))
		return strings.TrimPrefix(b.String(), "\n")
	}

	short := *p.Ledger
	short.Back = abridged(short.Back)
	b.WriteString("\n" + formatLedgerPlan(&short))
	if p.Replacement != nil {
		b.WriteString("\n" + formatReplacement(p.Replacement, "would become"))
		b.WriteString("\nThe lost HSMs are removed for good. If they are only unreachable, connect them and run this again instead.\n")
	}
	if p.NothingLost {
		b.WriteString("\nNothing shows a loss. If the database and the journals are current, just start the server.\n" +
			"Continue if they were restored from a copy.\n")
	}
	plaintext.Printf(&b, "\nRequest %s\n", plaintext.Verbatim(howToSign))
	return strings.TrimPrefix(b.String(), "\n")
}

func formatSiteResult(r recovery.Result) string {
	var b strings.Builder
	if r.Restored != nil {
		b.WriteString(formatRestored(r.Restored))
	}
	for _, note := range r.Notes {
		plaintext.Printf(&b, "%s\n", note)
	}

	if r.Ledger != nil {
		short := *r.Ledger
		short.Back = abridged(short.Back)
		b.WriteString(formatLedgerResult(&short, ""))
	}
	if r.Replacement != nil {
		b.WriteString("\n" + formatReplaced(r.Replacement))
	}
	return strings.TrimPrefix(b.String(), "\n")
}

const willBeLost = "Will be lost"

func formatRehearsal(r *recovery.Rehearsal) string {
	var b strings.Builder
	writeList(&b, "Found", r.Found)
	b.WriteString("\n" + strings.Replace(formatLedgerPlan(r.Ledger), willBeLost, "A recovery from this backup would lose", 1))

	keys := "The keys were not tested, because no backup HSM is connected."
	if r.Keys != nil {
		writeList(&b, "Keys that would be lost with the HSMs", r.Keys.NotBack)
		keys = fmt.Sprintf("The backup HSM %s has passed the test of its keys (%d).", r.Keys.HSM, r.Keys.Passed)
	}

	if r.Failure == nil {
		plaintext.Printf(&b, "\nThe CA could be recovered from this backup. %s\n", keys)
	}
	return strings.TrimPrefix(b.String(), "\n")
}

func formatLedgerPlan(p *recovery.LedgerPlan) string {
	var b strings.Builder
	if p.LossProven {
		plaintext.Printf(&b, "The database holds %d entries, and lacks the journals' entries from %d on. Certificates to revoke: %d.\n",
			p.Size, p.Common, p.Revoked)
	} else {
		plaintext.Printf(&b, "The database holds %d entries, and the journals record no others.\n", p.Size)
	}

	writeList(&b, "Will be restored", p.Back)
	writeList(&b, willBeLost, p.NotBack)
	return b.String()
}

// formatLedgerResult puts the note before the closing instructions.
func formatLedgerResult(r *recovery.LedgerResult, note string) string {
	if r.AlreadyApplied {
		return "This recovery was already carried out on this node; start the server.\n"
	}

	var b strings.Builder
	writeList(&b, "Restored", r.Back)
	writeList(&b, "Lost", r.NotBack)
	writeList(&b, "Restored from this node's journal", r.LocalBack)
	writeList(&b, "Lost, according to this node's journal", r.LocalNotBack)

	plaintext.Printf(&b, "\nThe audit log continues after entry %d. Certificates revoked: %d.\n", r.LastEntry, r.Revoked)
	if r.WithoutIssuer > 0 {
		plaintext.Printf(&b, "Certificates that cannot be revoked, because their issuers were lost: %d.\n", r.WithoutIssuer)
	}
	if aside := r.SetAside; aside.Checkpoints > 0 {
		plaintext.Printf(&b, "This node knew %d entries, the request %d. The audit log does not explain %d checkpoints between these "+
			"sizes; they are now only in %s. Keep that file for your auditors.\n", aside.NodeKnew, aside.RequestKnew, aside.Checkpoints,
			aside.File)
	}

	b.WriteString(note)
	if r.EntriesLost {
		b.WriteString("Tell your auditors: checkpoints of the lost entries no longer match the audit log.\n")
	}
	b.WriteString("\nOn any other node, run this with the same signed approval. Then start the servers. Users must sign in again.\n")
	return b.String()
}

func formatReplacement(p *admin.ReplaceParameters, becomes string) string {
	var b strings.Builder
	plaintext.Printf(&b, "The backup HSM %s the active HSM %s with its keys (%d).\n", becomes, p.HSM, p.Keys)
	var lost []string
	for _, m := range p.Lost {
		lost = append(lost, fmt.Sprintf("%s (token %s)", m.Name, m.Serial))
	}

	writeList(&b, "Lost HSMs", lost)
	writeList(&b, "Lost keys, which can never be used again", p.NotBack)
	writeList(&b, "Lost history", p.Unread)
	plaintext.Printf(&b, "\nCheckpoint key %x\n", sha256.Sum256(p.Checkpoint.SPKI))
	return b.String()
}

func formatReplaced(p *admin.ReplaceParameters) string {
	return formatReplacement(p, "is now") + `
Keep the checkpoint key with the audit log ID: audits and manifests now need it as --replacement-key. Start the
server, add HSMs, designate a new backup HSM, and back up the database: until then this token has the only copy
of the keys.
`
}

func formatRestorePlan(p *recovery.RestorePlan, howToSign string) string {
	m := p.Manifest

	var b strings.Builder
	plaintext.Printf(&b, "The backup holds %d keys, %d CAs, %d revocations, %d policies, %d service accounts and %d ACME accounts.\n",
		len(m.WrappedKeys), len(m.RestoredIssuers), m.Revoked, len(m.Policies), len(m.ServiceAccounts), m.Count(feature.ACME))
	writeList(&b, willBeLost, p.NotBack)
	plaintext.Printf(&b, "\nrequest %s\n", plaintext.Verbatim(howToSign))
	return b.String()
}

func formatRestored(r *recovery.Restored) string {
	m := r.Manifest

	var b strings.Builder
	plaintext.Printf(&b, "The CA has been restored.\n\n  Audit log     %s\n  Predecessor   %s\n  Keys          %d\n  Policies      %d\n"+
		"  Accounts      %d service accounts, %d ACME accounts\n  Root SHA-256  %s\n  Admin token   %s\n",
		r.Origin, m.Origin, len(m.WrappedKeys), len(m.Policies), len(m.ServiceAccounts), m.Count(feature.ACME),
		server.Fingerprint(r.Root), cmp.Or(r.AdminTokenFile, "none; log in as an administrator"))
	writeList(&b, "Lost", r.NotBack)
	b.WriteString("\nNow start it. Retire the old cluster if it can still run, and designate a new backup recipient.\n")
	return b.String()
}

// abridged shortens a list of changes that are restored, so that the losses stand out. A list that is too long for the request is left
// whole, because the officers do not see all of it there.
func abridged(restored []string) []string {
	const shown = 2
	if len(restored) <= shown+1 || !recovery.FitsInRequest(restored) {
		return restored
	}
	return append(restored[:shown:shown], fmt.Sprintf("%d more changes, which chancery approve sign lists", len(restored)-shown))
}

// writeList writes a heading and its lines, unless there are none.
func writeList(b *strings.Builder, heading string, lines []string) {
	if len(lines) == 0 {
		return
	}
	plaintext.Printf(b, "\n%s:\n", heading)
	for _, line := range lines {
		plaintext.Printf(b, "  - %s\n", line)
	}
}
