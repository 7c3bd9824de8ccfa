package export

import (
	"context"
	"encoding/json"
	"io"
	"math"

	"chancery/internal/plaintext"
	"chancery/sshca"
)

// ssh writes the list of SSH certificates, and the revocations twice: to be read, and for OpenSSH.
func (l *fullExport) ssh(ctx context.Context) error {
	revocations := sshca.RevocationsIn(l.st.Events)
	all, err := revocations.All(ctx, l.now)
	if err != nil {
		return err
	}
	if err := writeLines(l.x, "ssh/revocations.jsonl", all, func(r sshca.Revocation) sshca.Revocation { return r }); err != nil {
		return err
	}
	list, err := revocations.KRL(ctx, l.now)
	if err != nil {
		return err
	}
	if err := l.x.put("ssh/revoked.krl", list); err != nil {
		return err
	}
	return l.x.stream("ssh/certificates.jsonl", func(w io.Writer) error {
		return l.sshCertificates(ctx, plaintext.NewJSONEncoder(w), revocations)
	})
}

func (l *fullExport) sshCertificates(ctx context.Context, enc *json.Encoder, revocations *sshca.Revocations) error {
	q := sshca.Query{Before: math.MaxInt64, Limit: 1000}
	for {
		page, err := l.st.SSHCertificates().Find(ctx, q)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, c := range page {
			if c.Revoked, err = revocations.Of(ctx, c.Certificate); err != nil {
				return err
			}
			if err := enc.Encode(c.Shown(l.now)); err != nil {
				return err
			}
			q.Before = c.Entry
		}
	}
}
