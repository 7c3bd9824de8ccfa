package e2e

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/dbstore/tables"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/readydb"
)

// guard is what keeps a table from being a source of authority.
type guard int

const (
	protectedTable guard = iota + 1 // the nodes read a copy in their memory
	taggedTable                     // each row is checked when it is read
	ledgerTable                     // it is part of the audit log, and damage stops the service
	harmlessTable                   // it needs no guard
)

// verdict says what comes of writing to a table. Both status and audit verify name the table, unless the verdict says otherwise.
type verdict struct {
	guard     guard
	unnoticed []*tampering // what need not be named
	because   string       // why that gives no access
	alone     bool         // its damage hides that of other tables, so it has rounds of its own
	empty     bool         // the test's CA may have no row in it, and then rows are only inserted
	unwatched bool         // only audit verify names it
	only      string       // the database that has it; "": both

	rewritten bool         // a server may overwrite the damage before it compares, so only audit verify of a stopped one is sure to name it
	partner   string       // the table that it is compared with
	hidden    []*tampering // if this is done to both, only the partner is named; so it is also tried alone
}

var (
	isProtected = verdict{guard: protectedTable}
	isTagged    = verdict{guard: taggedTable}
	ofTheLedger = verdict{guard: ledgerTable, alone: true}
	ofNameIndex = harmless("It is an index for searches by a part of a name.")
)

func harmless(because string) verdict {
	return verdict{guard: harmlessTable, empty: true}.except(because, tamperings...)
}

func (v verdict) except(because string, unnoticed ...*tampering) verdict {
	v.because = because
	v.unnoticed = unnoticed
	return v
}

// mayLoseRows is for a table in which a missing row is not noticed. An old copy lacks the newer rows, so that may pass too.
func (v verdict) mayLoseRows(because string) verdict { return v.except(because, deleting, puttingBack) }

func (v verdict) emptyHere() verdict {
	v.empty = true
	return v
}

func (v verdict) triedAlone() verdict {
	v.alone = true
	return v
}

func (v verdict) oftenRewritten() verdict {
	v.rewritten = true
	return v
}

func (v verdict) comparedWith(partner string, hidden ...*tampering) verdict {
	v.partner = partner
	v.hidden = hidden
	return v
}

func (v verdict) onlyOn(database string) verdict {
	v.only = database
	return v
}

// verdicts has every table. Before you call a new one harmless, read all code that reads it.
var verdicts = map[string]verdict{
	"acme_binding":        isProtected,
	"acme_withdrawal":     isProtected,
	"blocked_key":         isProtected,
	"cli_login":           isProtected,
	"console_challenge":   isProtected,
	"console_session":     isProtected,
	"crl_state":           isProtected.oftenRewritten(),
	"enrolment":           isProtected,
	"enrolment_passkey":   isProtected.emptyHere(),
	"hold_released":       isProtected,
	"hsm_backup":          isProtected,
	"hsm_key":             isProtected,
	"hsm_member":          isProtected,
	"hsm_recipient":       isProtected,
	"hsm_share":           isProtected.emptyHere(),
	"hsm_user_share":      isProtected.emptyHere(),
	"invitation":          isProtected,
	"issuer":              isProtected.oftenRewritten(),
	"issuer_adopted":      isProtected.emptyHere(),
	"issuer_cross":        isProtected.emptyHere(),
	"issuer_pending":      isProtected.emptyHere(),
	"lasting_certificate": isProtected.emptyHere(),
	"ledger_recovery":     isProtected.emptyHere(),
	"key_action":          isProtected,
	"machine":             isProtected,
	"officer":             isProtected,
	"policy":              isProtected,
	"proposal":            isProtected,
	"receipts":            isProtected.emptyHere(),
	"revocation":          isProtected,
	"roster":              isProtected,
	"roster_change":       isProtected,
	"setting":             isProtected,
	"signing_check":       isProtected.emptyHere(),
	"signing_count":       isProtected,
	"ssh_revocation":      isProtected,
	"subordinate":         isProtected,
	"tenant_key":          isProtected,
	"tenant_name":         isProtected,
	"token_state":         isProtected,
	"vote":                isProtected,

	"acme_account": isTagged.except("An account without a row can order nothing.", deleting).
		comparedWith("acme_withdrawal", puttingBack),
	"acme_authz": isTagged.except("An order whose authorization is missing cannot be finalized.", deleting).
		comparedWith("acme_withdrawal", puttingBack),
	"acme_challenge":      isTagged.mayLoseRows("A challenge that is missing or pending again proves nothing."),
	"acme_order":          isTagged.mayLoseRows("An order is finalized once, and only while its account and its authorizations are valid."),
	"api_request":         isTagged.mayLoseRows("A repeated request without its row is authorized as a new one."),
	"archive_stretch":     isTagged.emptyHere().triedAlone(),
	"certificate":         isTagged,
	"crl":                 isTagged.oftenRewritten().comparedWith("crl_state", tamperings...),
	"document_signature":  isTagged.mayLoseRows("A repeated request without its row is authorized as a new one."),
	"evidence_ending":     isTagged.except("An ending is read only by its hash.", inserting).emptyHere().oftenRewritten(),
	"foreign_certificate": isTagged.mayLoseRows("The revocation of an imported certificate does not depend on its row.").emptyHere(),
	"inventory":           isTagged.comparedWith("certificate", tamperings...),
	"jobs":                isTagged.mayLoseRows("A delivery is left out or repeated.").emptyHere().oftenRewritten(),
	"serial":              isTagged.triedAlone(),
	"ssh_certificate":     isTagged.mayLoseRows("The revocation of an SSH certificate does not depend on its row."),

	"key_use":           ofTheLedger.except("A use is shown only if the entry to which a row points lists it.", inserting),
	"ledger_checkpoint": ofTheLedger.mayLoseRows("The next checkpoint covers the same entries, and the HSM's worker knows the last."),
	"ledger_head":       ofTheLedger.except("Only the row with the ID 1 is read.", inserting),
	"ledger_lasting":    isTagged,
	"ledger_leaf":       ofTheLedger,
	"ledger_open":       ofTheLedger.emptyHere(),
	"ledger_tile":       ofTheLedger,
	"opening":           {guard: ledgerTable, alone: true, unwatched: true}, // personal data, which decides nothing
	"protected_change":  ofTheLedger,

	"acme_incident":         harmless("It lists refused ACME requests for administrators to read."),
	"acme_order_authz":      harmless("It tells which orders to mark as ready, but finalization reads the order's own tagged list."),
	"archive_claim":         harmless("It only chooses the node that archives next."),
	"archive_key":           harmless("It is encrypted, so a change makes archived personal data unreadable, as a deletion would."),
	"archive_trace":         harmless("It points into the archive; without a row, the key of an expired certificate counts as new."),
	"browser_key":           harmless("It reminds a person of keys that their browser has made and not saved."),
	"console_view":          harmless("It holds saved searches, which run with the roles of the person who opens them."),
	"endpoint":              harmless("It holds what watched endpoints have presented, which leads only to warnings."),
	"expiry":                harmless("It counts certificates for charts and reminders."),
	"goose_db_version":      harmless("It lists migrations, and protected tables get their schema from the program.").triedAlone(),
	"hsm_nonce":             harmless("It exposes an HSM that repeats a nonce; a row can withhold a signature, but cannot cause one."),
	"inventory_mark":        harmless("It says how far the index for searches has come.").triedAlone(),
	"inventory_part":        ofNameIndex.onlyOn("postgres"),
	"inventory_text_config": ofNameIndex.onlyOn("sqlite"),
	"inventory_text_data":   ofNameIndex.onlyOn("sqlite"),
	"inventory_text_idx":    ofNameIndex.onlyOn("sqlite"),
	"kept_notes":            harmless("It points to the notes that an erasure has kept, which are checked against their entry."),
	"key_use_day":           harmless("It counts uses for charts, and quotas are counted in signing_count."),
	"key_use_hour":          harmless("It counts uses for people to read, and whether a version may be released follows from key_action."),
	"key_use_mark":          harmless("It says how far the uses have been counted for charts."),
	"lineage_note":          harmless("It holds notes on certificates, and an owner who is named there gains no permission."),
	"notice_look":           harmless("It says when reminders were last looked for, so a change repeats or skips reminders."),
	"notice_standing":       harmless("It says which troubles were announced, and status does not rely on it."),
	"ocsp_answer":           harmless("A stored response is served only if it has the responder's signature and the current status."),
	"ocsp_batch":            harmless("It says which responses to sign in advance next, and their status comes from the revocations."),
	"program_refusal":       harmless("It lists refused logins of programs for administrators to read."),
	"rate_bucket":           harmless("It paces ACME clients, who must still prove every name."),
	"redo_log":              harmless("A record reaches a backup only if it decrypts, and a missing one makes a new snapshot due."),
	"redo_reader":           harmless("It says which records to keep, so a change costs space or a new snapshot."),
	"renewal_window":        harmless("It advises ACME clients when to renew, and a renewal is authorized like any order."),
	"report":                harmless("A report must match the hash in its entry, and a list to revoke the digest that officers signed."),
	"signing_list":          harmless("A list is used only if it has the hash that the request names."),
	"signing_request":       harmless("It marks a signature as in progress, so a row can only make a repeated request fail."),
	"sqlite_sequence":       harmless("SQLite numbers the rows of goose_db_version with it.").onlyOn("sqlite"),
	"tenant_use_day":        harmless("It counts the uses of tenant keys for charts."),
	"witness_note":          harmless("A cosignature counts only if it verifies, so a change spoils proofs until the next one."),
	"write_probe":           harmless("It is written to test the disk, and never read."),
}

// TestEveryTableHasAVerdict needs no server. [TestTheDatabaseGrantsNothing] repeats it on both databases, and tries the verdicts.
func TestEveryTableHasAVerdict(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chancery.db")
	readydb.SQLite(t, file)
	checkVerdicts(t, "sqlite:"+file)
}

func checkVerdicts(t testing.TB, database string) {
	store := must1(tables.OpenSnapshot(t.Context(), database))
	defer store.Close()
	declared := map[string]bool{}
	for _, table := range must1(store.ProtectedSchema()) {
		declared[table.Name] = true
	}

	dump := rawdb.Read(t, database)
	for _, name := range slices.Sorted(maps.Keys(dump)) {
		v, evaluated := verdicts[name]
		switch {
		case !evaluated:
			t.Errorf("the table %s has no verdict: protect it, tag it, or say in tables_verdicts_test.go why it is harmless", name)
		case declared[name] != (v.guard == protectedTable):
			t.Errorf("the verdict on the table %s and its noun disagree on whether it is protected", name)
		case len(v.unnoticed) > 0 && !strings.HasSuffix(v.because, "."):
			t.Errorf("the verdict on the table %s needs its reason in a whole sentence", name)
		}
	}

	for name, v := range verdicts {
		if _, exists := dump[name]; !exists && strings.HasPrefix(database, v.only) {
			t.Errorf("there is a verdict on %s, but no such table", name)
		}
	}
}
