package replay

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/feature/recoverypolicy"
	"chancery/internal/certfile"
)

// issuer returns the CA of a key, or nil.
func (r *run) issuer(spki [32]byte) *ca.IssuerRecord {
	for i := range r.issuers {
		if r.issuers[i].SPKI == spki {
			return &r.issuers[i]
		}
	}
	return nil
}

// certificate puts back the certificate of a new CA, or a cross-certificate, and returns the row of its intent too. The
// signature by a key of the cluster shows that it is genuine.
func (r *run) certificate(q *request, intent, done *entry) (c recoverypolicy.Change, reserved []audit.RowChange, err error) {
	made, isNew := recoverypolicy.First[ca.PutIssuer](done.Rows)
	der := made.DER
	if cross, ok := recoverypolicy.First[ca.PutCrossCertificate](done.Rows); ok && !isNew {
		der = cross.DER
	}

	outside, isSubordinate := recoverypolicy.First[ca.PutSubordinate](done.Rows)
	if isSubordinate {
		der = outside.DER
	}

	signer, err := r.keyOf(intent)
	if err != nil {
		return c, nil, err
	}
	cert, err := signedUnder(intent, done, signer, der)
	if err != nil {
		return c, nil, err
	}

	serial, _ := recoverypolicy.First[ca.ReserveSerial](intent.Rows)
	if intent.index >= r.lost.Common && audit.EvidenceDigest(serial.Evidence) != intent.Digest(audit.TagEvidence) {
		return c, nil, recoverypolicy.ErrMismatch
	}

	stored, _ := recoverypolicy.First[ca.PutCertificate](done.Rows)
	row := ca.PutCertificate{
		Issuer:    signer.hash,
		Serial:    cert.SerialNumber.Bytes(),
		Profile:   stored.Profile,
		Requester: intent.Text(audit.TagRequester),
		Names:     san.Of(cert),
		NotBefore: cert.NotBefore,
		NotAfter:  cert.NotAfter,
		SPKI:      sha256.Sum256(cert.RawSubjectPublicKeyInfo),
		DER:       der,
	}

	row.Shard, _ = intent.Uint(audit.TagShard)
	reserved = rows{ca.ReserveSerial{Issuer: row.Issuer, Serial: row.Serial, Shard: row.Shard, NotAfter: row.NotAfter,
		Evidence: serial.Evidence}}

	switch {
	case isSubordinate:
		c, err = r.subordinate(q, row)
	case isNew:
		c, err = r.newIssuer(q, made.Name, row)
	default:
		c, err = r.crossCertificate(q, row)
	}

	c.Rows = append(rows{row}, c.Rows...)
	return c, reserved, err
}

// signedUnder reads the certificate of a CA that an intent and its done entry record.
func signedUnder(intent, done *entry, signer *key, der []byte) (*x509.Certificate, error) {
	cert, err := certfile.Parse(der)
	if err != nil {
		return nil, recoverypolicy.ErrMismatch
	}

	public, err := x509.ParsePKIXPublicKey(signer.SPKI)
	if err != nil {
		return nil, recoverypolicy.ErrMismatch
	}

	serial, _ := intent.Get(audit.TagSerial)
	switch {
	case !cert.IsCA, signer.Purpose != audit.PurposeIssuer, signer.hash != intent.Digest(audit.TagIssuer),
		sha256.Sum256(der) != done.Digest(audit.TagArtefact),
		sha256.Sum256(cert.RawTBSCertificate) != intent.Digest(audit.TagTBSHash),
		!bytes.Equal(cert.SerialNumber.Bytes(), serial),
		(&x509.Certificate{PublicKey: public}).CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) != nil:
		return nil, recoverypolicy.ErrMismatch
	}

	return cert, nil
}

func (r *run) newIssuer(q *request, name string, cert ca.PutCertificate) (recoverypolicy.Change, error) {
	own := slices.IndexFunc(r.keys, func(k *key) bool { return k.hash == cert.SPKI && k.Purpose == audit.PurposeIssuer })
	if own < 0 {
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	}

	put := ca.PutIssuer{Name: name, SPKI: cert.SPKI, KeyName: r.keys[own].Name, Parent: name, DER: cert.DER}
	act := quorum.SignRootAct(name)
	if cert.Issuer != cert.SPKI {
		parent := r.issuer(cert.Issuer)
		if parent == nil {
			return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
		}
		put.Parent, act = parent.Name, quorum.SignCAAct(parent.Name, name)
	}

	if !q.allows(act) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	return recoverypolicy.Change{Rows: rows{put}, Says: "CA " + name, Then: func(uint64) {
		r.addIssuer(put, nil)
		r.keepsSerial(cert)
	}}, nil
}

func (r *run) addIssuer(p ca.PutIssuer, from *ca.Adoption) {
	is := ca.IssuerRecord{Name: p.Name, KeyName: p.KeyName, Parent: p.Parent, SPKI: p.SPKI, DER: p.DER, Adoption: from}
	r.issuers = append(r.issuers, is)
}

// keepsSerial notes that a serial is not lost after all.
func (r *run) keepsSerial(cert ca.PutCertificate) {
	if slices.ContainsFunc(r.lost.Serials, func(s audit.LostSerial) bool { return s.IfUnknown && bytes.Equal(s.Serial, cert.Serial) }) {
		r.Revoked--
		r.kept[string(cert.Serial)] = true
	}
}

func (r *run) crossCertificate(q *request, cert ca.PutCertificate) (recoverypolicy.Change, error) {
	by, of := r.issuer(cert.Issuer), r.issuer(cert.SPKI)
	if by == nil || of == nil || !q.allows(quorum.CrossSignAct(by.Name, of.Name)) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	return recoverypolicy.Change{
		Rows: rows{ca.PutCrossCertificate{Of: of.SPKI, By: by.Name, DER: cert.DER}},
		Says: fmt.Sprintf("the cross-certificate of CA %s by %s", of.Name, by.Name),
		Then: func(uint64) { r.keepsSerial(cert) },
	}, nil
}

// subordinate takes the name of a CA whose key is elsewhere from what the officers signed.
func (r *run) subordinate(q *request, cert ca.PutCertificate) (recoverypolicy.Change, error) {
	p, err := admin.DecodeParameters[admin.SubordinateParameters](q.Parameters)
	if err != nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	csr, err := certfile.ParseRequest(p.CSR)
	if err != nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	by := r.issuer(cert.Issuer)
	if by == nil || by.Name != p.Issuer || !q.allows(p.Act()) || sha256.Sum256(csr.RawSubjectPublicKeyInfo) != cert.SPKI {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	return recoverypolicy.Change{
		Rows: rows{ca.PutSubordinate{Issuer: by.SPKI, Name: p.Name, DER: cert.DER}},
		Says: fmt.Sprintf("the certificate of the subordinate CA %s by %s", p.Name, by.Name),
		Then: func(uint64) { r.keepsSerial(cert) },
	}, nil
}

// adoption reads what the officers signed about a CA with a certificate from elsewhere. parent is its own name, unless the first
// certificate of its chain belongs to a CA here; then nothing is above it.
func (r *run) adoption(e *entry) (p admin.AdoptIssuerParameters, parent string, above [][]byte, err error) {
	q, err := r.granted(e)
	if err != nil {
		return p, "", nil, err
	}
	if p, err = admin.DecodeParameters[admin.AdoptIssuerParameters](q.Parameters); err != nil {
		return p, "", nil, err
	}

	parent, above = p.Name, p.Chain
	for _, i := range r.issuers {
		if len(p.Chain) > 0 && bytes.Equal(i.DER, p.Chain[0]) {
			parent, above = i.Name, nil
		}
	}

	var chain [32]byte
	if len(above) > 0 {
		chain = sha256.Sum256(bytes.Join(above, nil))
	}
	if chain != e.Digest(audit.TagChain) { // the rules compare the entry's other fields with the act
		return p, "", nil, recoverypolicy.ErrMismatch
	}

	return p, parent, above, nil
}

func (r *run) adoptedIssuer(e *entry) (recoverypolicy.Change, error) {
	p, parent, above, err := r.adoption(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	cert, err := certfile.Parse(p.Certificate)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	spki := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	if !slices.ContainsFunc(r.keys, func(k *key) bool { return k.Name == p.Key && k.hash == spki }) {
		return recoverypolicy.Change{}, fmt.Errorf("key %s of CA %s was not restored", p.Key, p.Name)
	}

	this, _ := e.Uint(audit.TagThisUpdate)
	if int64(this) != max(p.CRLTime.Unix(), 0) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	row := ca.PutRestoredIssuer{
		Name: p.Name, SPKI: spki, KeyName: p.Key, Parent: parent, DER: p.Certificate,
		CRLNumber: p.CRLNumber,
		CRLThis:   time.Unix(int64(this), 0),
		Until:     cert.NotAfter,
		Adoption:  &ca.Adoption{Above: above, Points: p.CRLURLs},
		Cross:     ca.CrossCertificatesOf(p.OtherChains),
	}

	return recoverypolicy.Change{Rows: rows{row}, Says: "the imported CA " + p.Name, Then: func(uint64) {
		r.addIssuer(row.PutIssuer, row.Adoption)
	}}, nil
}

func (r *run) renewedIssuer(e *entry) (recoverypolicy.Change, error) {
	p, parent, above, err := r.adoption(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	is := r.issuer(e.Digest(audit.TagIssuer))
	if is == nil || is.Adoption == nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	row := ca.PutRenewedIssuer{Issuer: is.SPKI, Parent: parent, DER: p.Certificate, Above: above}
	row.Cross = ca.CrossCertificatesOf(p.OtherChains)
	row.Was = ca.CrossCertificate{DER: is.DER, Above: is.Adoption.Above}
	if is.Parent != is.Name {
		row.Was.By = is.Parent
	}

	return recoverypolicy.Change{Rows: rows{row}, Says: "the new certificate of CA " + is.Name, Then: func(uint64) {
		is.DER, is.Parent, is.Adoption.Above = row.DER, row.Parent, row.Above
	}}, nil
}
