package sshca

import (
	"context"
	"io"
	"math"
	"time"

	"chancery/feature"
	"chancery/internal/plaintext"
)

const exportNote = "ssh/                  the SSH certificates, and their revocations, also as a KRL for sshd\n"

// export lists the certificates, and the revocations twice: to be read, and for OpenSSH.
func (s stored) export() []feature.ExportFile {
	return []feature.ExportFile{
		{Name: "ssh/revocations.jsonl", Write: s.exportRevocations},
		{Name: "ssh/revoked.krl", Write: s.exportKRL},
		{Name: "ssh/certificates.jsonl", Write: s.exportCertificates},
	}
}

func (s stored) exportRevocations(ctx context.Context, w io.Writer, now time.Time) error {
	all, err := s.revocations.All(ctx, now)
	if err != nil {
		return err
	}
	return feature.WriteLines(w, all)
}

func (s stored) exportKRL(ctx context.Context, w io.Writer, now time.Time) error {
	list, err := s.revocations.KRL(ctx, now)
	if err != nil {
		return err
	}
	_, err = w.Write(list)
	return err
}

func (s stored) exportCertificates(ctx context.Context, w io.Writer, now time.Time) error {
	enc := plaintext.NewJSONEncoder(w)
	q := Query{Before: math.MaxInt64, Limit: 1000}
	for {
		page, err := s.certificates.Find(ctx, q)
		if err != nil {
			return err
		}
		if len(page) == 0 {
			return nil
		}

		for _, c := range page {
			if c.Revoked, err = s.revocations.Of(ctx, c.Certificate); err != nil {
				return err
			}
			if err := enc.Encode(c.Shown(now)); err != nil {
				return err
			}
			q.Before = c.Entry
		}
	}
}
