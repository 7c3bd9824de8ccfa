package oldca

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chancery/internal/table"
)

// The columns that are read, each with the names that databases, exports and spreadsheets give it, as [table.Column] writes them. The first
// non-empty column is used.
var (
	certificateColumns = []string{
		"pem", "certificate", "base64cert", "raw", "crt", "cert", "binarycertificate", "rawcertificate", "pemcertificate", "certificatepem",
		"usercertificate", "usercertificatebinary", "der",
	}
	serialColumns = []string{
		"serial", "serialnumber", "serialno", "serialnr", "serialhex", "serialnumberhex", "hexserial", "serialdecimal",
		"serialnumberdecimal", "decimalserial", "certserial", "certserialnumber", "certificateserial", "certificateserialnumber", "certid",
		"sn", "seriennummer", "シリアル番号",
	}
	endColumns = []string{
		"notafter", "expiry", "expiredate", "expiresat", "expires", "expireson", "expirydate", "expirationdate", "expiration",
		"expirationtime", "expiretime", "certificateexpirationdate", "validto", "validuntil", "notvalidafter", "enddate",
		"validitynotafter", "gültigbis", "有効期限",
	}
	revokedColumns = []string{
		"revokedat", "effectiverevocationdate", "revocationeffectivedate", "revocationdate", "revocationtimerfc3339", "revocationtime",
		"revoked", "revokedon", "revokeddate", "revokedtime", "revokedate", "revoketime", "daterevoked", "certificaterevocationdate",
		"revokedsince", "gesperrtam", "widerrufenam", "失効日", "失効日時",
	}
	reasonColumns = []string{
		"reasoncode", "revocationreason", "revocationreasoncode", "crlreason", "reason", "revokereason", "revokedreason", "revocationstate",
		"sperrgrund", "失効理由",
	}
	statusColumns = []string{
		"status", "certstatus", "certificatestatus", "state", "isrevoked", "revocationstatus", "requestdisposition", "disposition",
	}
	revocationColumns = slices.Concat(revokedColumns, reasonColumns, statusColumns)
)

// harmlessColumns are endings of the names of columns about revocations that say neither that there is one nor when, as in
// revoked_by.
var harmlessColumns = []string{
	"by", "byuser", "user", "requester", "requestor", "comment", "note", "notes", "id", "profile", "url", "reference", "invalidity",
	"invaliditydate", "country", "province", "holder",
}

// revocationHints are parts of names of columns that may say that a certificate is revoked.
var revocationHints = []string{
	"revo", "révo", "status", "disposition", "suspend", "hold", "cancel", "withdraw", "invalidated", "blocked", "disabled", "deactivated",
	"compromis", "widerruf", "sperr", "annul", "anula", "ingetrokken", "intrekking", "отзыв", "отозв", "失効", "取消", "吊销", "撤销",
	"撤銷", "폐기",
}

// verdictColumns are the full names of columns whose "no" may mean revoked, or only expired.
var verdictColumns = []string{"valid", "isvalid", "active", "isactive", "enabled"}

// mayBeAboutRevocation reports whether a name, as [table.Column] writes it, suggests that its column is about revocation.
func mayBeAboutRevocation(column string) bool {
	return slices.Contains(verdictColumns, column) ||
		slices.ContainsFunc(revocationHints, func(part string) bool { return strings.Contains(column, part) })
}

// checkColumnsKnown refuses an unrecognized column that may say which certificates are revoked: ignoring it would make them valid
// again.
func checkColumnsKnown(columns []string) error {
	for _, name := range columns {
		c := table.Column(name)
		if !mayBeAboutRevocation(c) || slices.Contains(revocationColumns, c) {
			continue
		}

		// "valid" ends in "id", so a verdict must not pass for a harmless column.
		endsHarmlessly := slices.ContainsFunc(harmlessColumns, func(end string) bool { return strings.HasSuffix(c, end) })
		if slices.Contains(verdictColumns, c) || !endsHarmlessly {
			return fmt.Errorf(
				"the column %.60q may say which certificates are revoked, but is not recognized; "+
					"name it revoked_at, reason or status, or remove it", strings.TrimSpace(name))
		}
	}

	return nil
}

// isHeading reports whether a row names the columns.
func isHeading(row []string) bool {
	return slices.ContainsFunc(row, func(name string) bool {
		c := table.Column(name)
		return slices.Contains(serialColumns, c) || slices.Contains(certificateColumns, c)
	})
}

// certStatus is what a status column says. Of several, the highest counts: a hold is a kind of revocation, and says more.
type certStatus int

const (
	unsaid certStatus = iota
	good
	revokedNow
	heldNow
)

// statusWords are the words and numbers for states, as [table.Column] writes them. 20 to 60 are the codes of EJBCA's CertificateData.
// "20issued" and "21revoked" are Microsoft's Request.Disposition, which certutil writes like "20 -- Issued".
var statusWords = map[string]certStatus{
	"good":             good,
	"valid":            good,
	"v":                good,
	"active":           good,
	"issued":           good,
	"ok":               good,
	"unrevoked":        good,
	"notrevoked":       good,
	"renewed":          good,
	"false":            good,
	"no":               good,
	"n":                good,
	"0":                good,
	"20":               good,
	"21":               good,
	"20issued":         good,
	"certactive":       good,
	"gültig":           good,
	"有効":               good,
	"revoked":          revokedNow,
	"r":                revokedNow,
	"revokedexpired":   revokedNow,
	"expiredrevoked":   revokedNow,
	"true":             revokedNow,
	"yes":              revokedNow,
	"y":                revokedNow,
	"x":                revokedNow,
	"1":                revokedNow,
	"40":               revokedNow,
	"21revoked":        revokedNow,
	"certrevoked":      revokedNow,
	"gesperrt":         revokedNow,
	"widerrufen":       revokedNow,
	"失効":               revokedNow,
	"失効済み":             revokedNow,
	"hold":             heldNow,
	"onhold":           heldNow,
	"suspended":        heldNow,
	"certificatehold":  heldNow,
	"temporaryrevoked": heldNow,
	"expired":          unsaid,
	"e":                unsaid,
	"60":               unsaid,
	"archived":         unsaid, // it may have been revoked before: its date and reason say that
}

// status reads the status of a row. It looks at every status column: "Issued" in one does not undo "Revoked" in another.
func (r row) status() (certStatus, error) {
	found := unsaid
	var seen bool // an earlier column has a value
	var unknown string
	for _, name := range statusColumns {
		text := r.first(name)
		s, known := statusWords[table.Column(text)]

		// 21 is revoked for Microsoft, but good for EJBCA.
		if text == "21" && strings.HasSuffix(name, "disposition") {
			s = revokedNow
		}

		// Beside a real status, a placeholder like "n/a" says nothing. And a column "state" may then be the province in the subject's
		// address, unless it has a known word that is too long for an abbreviation.
		placeholder := !known && isPlaceholder(text)
		mayBeProvince := !known || len(text) < len("hold")
		province := name == "state" && mayBeProvince
		ignorable := placeholder || province
		switch {
		case text == "":
			continue
		case seen && ignorable:
			continue
		case !known:
			unknown = cmp.Or(unknown, text)
		}

		found = max(found, s)
		seen = true
	}

	// An unknown word might mean revoked. It does not matter only if another column says so anyway.
	if unknown != "" && found < revokedNow {
		return unsaid, fmt.Errorf(
			"its status %.40q is not known; write good or revoked, or remove the column if it means something else", unknown)
	}

	return found, nil
}
