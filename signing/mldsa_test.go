package signing_test

import (
	"bytes"
	"crypto"
	"crypto/mldsa"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/registry"
	"chancery/formats/timestamp"
	"chancery/formats/trust"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/test/fake/pqhsm"
	"chancery/test/kit/expect"
)

func TestMLDSA(t *testing.T) {
	h, err := build(t.Context(), pqhsm.Build(t),
		hsmstore.KeySpec{Name: "pq", Purpose: audit.PurposeCode, Algorithm: keyalg.MLDSA65},
		hsmstore.KeySpec{Name: "0-first", Purpose: audit.PurposeTimestamp, Algorithm: keyalg.MLDSA87})
	if err != nil {
		t.Fatal(err)
	}
	defer h.close()
	_, roots := h.roots(t)
	order := signing.Order{Key: "pq", Requester: "test"}
	refused := func(t *testing.T, err error, says string) {
		t.Helper()
		if refusal.As(err) == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v; want a refusal with %q", err, says)
		}
	}

	t.Run("it signs CMS, with a time-stamp by ML-DSA", func(t *testing.T) {
		o, _, f := h.order(t, "pq", "cms", []byte("a file"))
		o.Stamp = true
		sig := must(h.signer.Sign(t.Context(), o))
		r := must(trust.File(f, "", sig.Value, trust.Anchors{Roots: roots}))
		if !r.Valid {
			t.Errorf("the signed file: it is not valid: %+v", r)
		}
		expect.Equal(t, "the signed file: hash", o.Statement.Hash, "sha512")

		signer := must(must(cms.Parse(sig.Value)).Verify(&formats.CMS{ContentType: cms.OIDData, Digest: o.Statement.Digest}))
		if _, ok := must(timestamp.Read(signer.Stamps[0])).Chain[0].PublicKey.(*mldsa.PublicKey); !ok {
			t.Error("another key made the time-stamp")
		}

		file := must(h.signer.File(t.Context(), signing.FileOrder{Order: order, Format: "cms-attached"},
			signing.Upload{Body: strings.NewReader("a file"), Size: -1, Name: "setup.exe"}))
		if err := errors.Join(file.Write(new(bytes.Buffer)), file.Close()); err != nil {
			t.Error(err)
		}
	})

	t.Run("other signatures keep their classical time-stamps", func(t *testing.T) {
		for choice, want := range map[timestamp.KeyChoice]bool{
			timestamp.PreferClassical: false, timestamp.OnlyClassical: false, timestamp.PreferMLDSA: true,
		} {
			over := timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}
			r := timestamp.Request{Imprint: over, Certificates: true, Signer: choice}
			stamp := must(timestamp.Read(must(h.tsa.Stamp(t.Context(), r, "tsa", ""))))
			if _, got := stamp.Chain[0].PublicKey.(*mldsa.PublicKey); got != want {
				t.Errorf("choice %d: signed by a %T", choice, stamp.Chain[0].PublicKey)
			}
		}
	})

	t.Run("all else is refused before an intent or a vote", func(t *testing.T) {
		before := h.count(t, audit.OpCode)
		if v := must(h.signer.Show(t.Context(), "pq")); !slices.Equal(v.Formats, []string{"cms", "cms-attached"}) {
			t.Errorf("it is said to sign %v", v.Formats)
		}
		upload := func(format string, u signing.Upload) error {
			_, err := h.signer.File(t.Context(), signing.FileOrder{Order: order, Format: format}, u)
			return err
		}
		unread := iotest.ErrReader(errors.New("the upload was read"))
		for _, format := range registry.Names() {
			if !strings.HasPrefix(format, "cms") {
				refused(t, upload(format, signing.Upload{Body: unread, Size: -1}), "the format "+format+"; use the format cms")
			}
		}
		refused(t, upload("", signing.Upload{Body: unread, Size: -1, Name: "setup.exe"}), "the format pe;")
		refused(t, upload("", signing.Upload{Body: strings.NewReader("%PDF-1.7"), Size: -1}), "the format pdf;")

		h.policy(t, "pq", `{"approval": true}`)
		sum := make([]byte, 32)
		for format, says := range map[string]string{"pdf": "the format pdf;", "cms": "hash the file with sha512"} {
			o := order
			o.Statement = formats.Statement{Format: format, Hash: "sha256", Digest: sum, Artefact: sum}
			_, err := h.signer.Sign(t.Context(), o)
			refused(t, err, says)
		}
		if h.count(t, audit.OpCode) != before {
			t.Error("an intent was recorded")
		}
	})
}
