package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"chancery/hsmstore"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

// rehearsal is the report of a rehearsal.
type rehearsal struct {
	At        time.Time              `json:"at"`
	OK        bool                   `json:"ok"`
	Manifest  string                 `json:"manifest"` // file
	SHA256    string                 `json:"manifest_sha256"`
	Made      time.Time              `json:"made"`
	Origin    string                 `json:"origin"`
	Recipient string                 `json:"recipient"`
	Serial    string                 `json:"serial"`
	Millis    int64                  `json:"ms"`
	Keys      []hsmstore.BackupCheck `json:"keys"`
	Lacking   []string               `json:"lacking"` // keys of issuers that the backup does not hold
	LeftOut   map[string]string      `json:"left_out"`
	Issuers   []string               `json:"issuers"`
	Quorum    int                    `json:"quorum"` // the number of officers that a restore needs
	Officers  []string               `json:"officers"`
}

// ReportFile describes the file of a rehearsal's report.
func ReportFile(path string) userfile.Output {
	kind := userfile.Matching("the report of a restore rehearsal", `^# Restore rehearsal|"manifest_sha256":`)
	return userfile.Output{Path: path, Kind: kind, Mode: userfile.Private}
}

// Write writes the report, as JSON if the name asks for it.
func (r *rehearsal) Write(stdout io.Writer, out string) error {
	var text []byte
	if filepath.Ext(out) == ".json" {
		b, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			return err
		}
		text = append(b, '\n')
	} else {
		text = r.text()
	}

	if out == "" {
		_, err := stdout.Write(text)
		return err
	}
	if err := ReportFile(out).Write(text); err != nil {
		return fmt.Errorf("writing the report: %w", err)
	}

	_, err := fmt.Fprintf(stdout, "report %s\n", out)
	return err
}

func (r *rehearsal) text() []byte {
	verdict := "the backup can be fully restored"
	if !r.OK {
		verdict = "THE BACKUP CANNOT BE FULLY RESTORED"
	}

	b := fmt.Appendf(nil,
		"# Restore rehearsal\n\n%s\n\n- at %s, in %d ms\n- manifest %s, made %s\n- SHA-256 %s, recorded in the audit log %s\n"+
			"- recipient %s, token %s\n\n| key | restored | ms | why not |\n|---|---|---|---|\n",
		verdict, r.At.Format(time.RFC3339), r.Millis, plaintext.Visible(r.Manifest), r.Made.Format(time.RFC3339), r.SHA256,
		plaintext.Visible(r.Origin), plaintext.Visible(r.Recipient), plaintext.Visible(r.Serial))
	for _, k := range r.Keys {
		b = fmt.Appendf(b, "| %s | %t | %d | %s |\n", plaintext.Visible(k.Key), k.OK, k.Millis, plaintext.Visible(k.Why))
	}

	for _, k := range r.Lacking {
		b = fmt.Appendf(b, "| %s | false | 0 | an issuer's key that the backup does not hold |\n", plaintext.Visible(k))
	}

	b = fmt.Appendf(b, "\nKeys that no backup holds: %d\n\n", len(r.LeftOut))
	for k, why := range r.LeftOut {
		b = fmt.Appendf(b, "- %s: %s\n", plaintext.Visible(k), plaintext.Visible(why))
	}

	return fmt.Appendf(b,
		"\nA restore would need:\n\n- this token with its user PIN, manifest and proof\n- %d of the officers %s with their keys\n"+
			"- an empty database, and the old cluster retired (chancery hsm retire) or lost\n"+
			"- afterwards: issuers %s continue with their certificates\n",
		r.Quorum, plaintext.Visible(strings.Join(r.Officers, ", ")), plaintext.Visible(strings.Join(r.Issuers, ", ")))
}

// Rehearse has the recipient's token prove every key of a manifest, without a server. file names the manifest in the report.
func Rehearse(ctx context.Context, token hsmstore.HSMConfig, m *Manifest, file string) (*rehearsal, error) {

	begun := time.Now()
	checks, err := hsmstore.Rehearse(ctx, token, m.RecipientRecord(), m.LedgerID, m.WrappedKeys)
	if err != nil {
		return nil, err
	}

	r := &rehearsal{
		At:        begun.UTC(),
		Manifest:  file,
		SHA256:    fmt.Sprintf("%x", m.Hash),
		Made:      m.Made,
		Origin:    m.Origin,
		Recipient: m.Recipient.Name,
		Serial:    m.Recipient.Serial,
		Millis:    time.Since(begun).Milliseconds(),
		Keys:      checks,
		Lacking:   m.MissingIssuerKeys(),
		LeftOut:   m.LeftOut,
		Quorum:    m.UserLists.Current().Quorum,
	}

	for _, i := range m.RestoredIssuers {
		r.Issuers = append(r.Issuers, i.Name)
	}
	users := m.UserLists.Current()
	for _, o := range users.Officers {
		if users.Votes(o) {
			r.Officers = append(r.Officers, o.Name)
		}
	}

	r.OK = len(checks) > 0 && len(FailedChecks(checks)) == 0 && len(r.Lacking) == 0
	return r, nil
}

// FailedChecks lists the keys that could not be restored, each with the reason.
func FailedChecks(checks []hsmstore.BackupCheck) (bad []string) {
	for _, k := range checks {
		if !k.OK {
			bad = append(bad, k.Key+": "+k.Why)
		}
	}
	return bad
}
