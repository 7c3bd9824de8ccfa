// Package provenance finds the records of an item that a key may have made: a certificate, an SSH certificate, the signature of a file, or
// a ciphertext. The server answers the API with it, and chancery audit why calls it directly where it reads the database. In the same way,
// [Records.Events] lists the log's entries with their names for chancery audit list.
//
// Tables only point to entries. Whether the entries record the item, and are part of the log, is checked by the caller: see package
// cli/auditwhy. Before a key of this CA is said to have made something that no entry records, the log itself is searched, except for X.509
// certificates and ciphertexts, whose tables lose no row.
package provenance

import (
	"context"
	"errors"
	"fmt"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
)

// Records reads a database, with its archive.
type Records struct{ db *tables.Store }

// In returns the records of a database, or of a snapshot of it.
func In(db *tables.Store) *Records { return &Records{db: db} }

// Find answers a question. What it finds out about the item or the log is in the answer's verdict, so an error means that the question
// cannot be read (*refusal.Error), or that the search has failed.
func (r *Records) Find(ctx context.Context, q whyapi.Question) (whyapi.Answer, error) {
	answer, err := r.find(ctx, q)
	if err == nil {
		err = r.addProofs(ctx, &answer)
	}

	if f, ok := errors.AsType[*finding](err); ok {
		return whyapi.Answer{Verdict: f.verdict, Detail: f.detail}, nil
	}
	if errors.Is(err, audit.ErrTampered) || archive.IsDamage(err) {
		return whyapi.Answer{Verdict: whyapi.Damaged, Detail: err.Error()}, nil
	}
	if err != nil {
		return whyapi.Answer{}, err
	}

	answer.Verdict = whyapi.Recorded
	return answer, nil
}

func (r *Records) find(ctx context.Context, q whyapi.Question) (whyapi.Answer, error) {
	switch {
	case q.Certificate != nil:
		return r.certificate(ctx, q.Certificate)
	case q.SSHCertificate != nil:
		return r.sshCertificate(ctx, q.SSHCertificate)
	case q.Signature != nil:
		return r.signature(ctx, *q.Signature)
	case q.Ciphertext != nil:
		return r.ciphertext(ctx, *q.Ciphertext)
	}
	return r.bySerial(ctx, q.Serial)
}

// finding ends a search that has no records to show.
type finding struct {
	verdict whyapi.Verdict
	detail  string
}

func (f *finding) Error() string { return f.detail }

func unknown(format string, args ...any) error {
	return &finding{whyapi.Unknown, fmt.Sprintf(format, args...)}
}

func unrecorded(format string, args ...any) error {
	return &finding{whyapi.Unrecorded, fmt.Sprintf(format, args...)}
}

// noEntry is the finding that a key has made something that the log lacks. did is what the key has done, such as "signed it".
func (r *Records) noEntry(ctx context.Context, key hsmstore.KeyRecord, did string) error {
	_, creation, err := r.Entry(ctx, key.CreationEntry)
	if err != nil {
		return err
	}

	explanation := "an audit log from before a recovery may record it"
	if creation.Op != audit.OpKeyGenerate {
		explanation = fmt.Sprintf("the key came from elsewhere on %s (entry %d), and this audit log lacks what it did before",
			creation.Time.Format("2006-01-02"), key.CreationEntry)
	}

	return unrecorded("key %s %s, but no entry of this audit log records that; %s", key.Name, did, explanation)
}
