package trust

import (
	"cmp"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"slices"
	"time"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/cms"
	"chancery/internal/certfile"
)

// oidAuthenticode is SPC_INDIRECT_DATA_OBJID, the content of every Authenticode signature.
var oidAuthenticode = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 2, 1, 4}

func isAuthenticode(frame *formats.CMS) bool {
	return frame != nil && frame.ContentType.Equal(oidAuthenticode)
}

// Why a foreign signature is not valid.
const (
	notTrusted = "not trusted by these roots"
	notChecked = "not checked: it uses an algorithm that is not accepted, such as SHA-1"
)

// excuseForeign marks the signatures of others, if a trusted one stands beside them, and reports whether the file is then valid. A
// trusted Authenticode signature vouches for all of the file except its signatures. So anyone can add one, with any data in it, but
// cannot change the content. That is not so in a PDF or a JAR, where another signer can add content.
func (a Anchors) excuseForeign(found []formats.Signature, verdicts []Verdict) bool {
	// If only its revocation status is missing, a signature is not valid, but the foreign ones must not be blamed for that.
	isTrusted := func(v Verdict) bool { return v.Valid || errors.Is(v.err, ErrRevocationUnknown) }
	if !slices.ContainsFunc(verdicts, isTrusted) {
		return false
	}

	for i, v := range verdicts {
		if isTrusted(v) {
			continue
		}

		if excused, ok := a.evaluateForeign(found[i]); ok {
			excused.Artefact = v.Artefact
			verdicts[i] = excused
		}
	}
	return !slices.ContainsFunc(verdicts, func(v Verdict) bool { return v.err != nil })
}

// evaluateForeign returns the verdict on an Authenticode signature that fits the file and leads to none of the roots. So a signature that
// is broken, or whose certificate is ours and has expired or is revoked, is never excused.
func (a Anchors) evaluateForeign(s formats.Signature) (v Verdict, isForeign bool) {
	fits, checked := fitsTheFile(s)
	if !fits {
		return Verdict{}, false
	}

	outline, err := cms.ReadOutline(s.Value)
	if err != nil || outline.Signer == nil {
		return Verdict{}, false
	}
	unknown, err := outline.UnknownAttributes()
	if err != nil {
		return Verdict{}, false
	}

	// A path is only found at a time when all its certificates are valid.
	signer := outline.Signer
	for _, at := range []time.Time{signer.NotBefore, signer.NotAfter} {
		options := x509.VerifyOptions{Roots: a.Roots, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		_, err := certfile.Verify(signer, slices.Concat(outline.Certificates, a.Between, a.Signer), options)
		if errors.As(err, new(*certfile.BrokenSignatureError)) {
			checked = false
		} else if !errors.As(err, new(x509.UnknownAuthorityError)) {
			return Verdict{}, false
		}
	}

	if err := a.checkChange(cmp.Or(unknown...)); err != nil {
		return Verdict{Problem: err.Error(), Signer: signer.Subject.String(), err: err}, true
	}

	v = Verdict{Foreign: true, Problem: notChecked, Signer: signer.Subject.String(), Notes: slices.Concat(s.Notes, unknown)}
	if checked {
		v.Problem = notTrusted
	}
	return v, true
}

// fitsTheFile reports whether s is an Authenticode signature for the file as it is, and whether more than its digest was checked.
func fitsTheFile(s formats.Signature) (fits, checked bool) {
	if errors.Is(s.Err, authenticode.ErrOnlyDigestChecked) {
		return true, false
	}

	frame, _ := s.Frame.(*formats.CMS)
	if s.Err != nil || !isAuthenticode(frame) {
		return false, false
	}

	signed, err := cms.Parse(s.Value)
	if err == nil {
		_, err = signed.Verify(frame)
	}
	return err == nil || errors.Is(err, formats.ErrUnsupported), err == nil
}
