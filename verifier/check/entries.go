package check

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"chancery/verifier/leaf"
)

// issuer is an issuer whose certificate is in the export.
type issuer struct {
	spki, hash leaf.Hash
	subject    []byte
	cert       *x509.Certificate
}

func (v *verifier) readIssuers() error {
	v.issuers, v.byHash = map[leaf.Hash]issuer{}, map[leaf.Hash]*issuer{}
	r, err := v.f.Issuers()
	if err != nil {
		return err
	}
	defer r.Close()

	for {
		_, der, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}

		if err := v.addIssuer(bytes.Clone(der)); err != nil {
			return errors.New("issuers.bin: " + err.Error())
		}
	}
}

func (v *verifier) addIssuer(der []byte) error {
	c, err := readIssuer(der)
	if err != nil {
		return err
	}

	i := issuer{spki: leaf.Sum(c.RawSubjectPublicKeyInfo), hash: leaf.Sum(der), subject: c.RawSubject, cert: c}
	v.issuers[i.spki], v.byHash[i.hash] = i, &i
	return nil
}

// readIssuer returns what is needed of an issuer's certificate. The certificate of an old CA may have names or a serial that crypto/x509
// refuses.
func readIssuer(der []byte) (*x509.Certificate, error) {
	if c, err := x509.ParseCertificate(der); err == nil {
		return c, nil
	}

	c, err := readCertificate(der)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKIXPublicKey(c.spki)
	if err != nil {
		return nil, err
	}

	return &x509.Certificate{RawSubjectPublicKeyInfo: c.spki, RawSubject: c.subject, PublicKey: key, NotAfter: time.Unix(c.ends, 0)}, nil
}

// nextCertificate reads the next certificate of the export; behind is the index of the last certificate. Certificates that an earlier run
// has seen are skipped.
func (v *verifier) nextCertificate(behind uint64) (err error) {
	for {
		v.cert.index, v.cert.der, err = v.certs.Next()
		v.cert.any = err == nil
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return bad(behind, "the certificate after its own: %v", err)
		}

		if v.cert.index < behind || v.cert.index == behind && behind > 0 {
			return bad(v.cert.index, "two certificates of the export name it as their done entry, or they are not in order")
		}
		if v.cert.index >= v.report.From {
			return nil
		}
		behind = v.cert.index
	}
}

// entry checks one entry.
func (v *verifier) entry(index uint64, h leaf.Hash, l *leaf.Leaf) error {
	s := v.s
	signs := l.Kind != leaf.Genesis && l.Kind != leaf.Event
	switch {
	case l.Ledger != s.Ledger:
		return bad(index, "it belongs to audit log %s", l.Ledger)
	case (index == 0) != (l.Kind == leaf.Genesis):
		return bad(index, "entry 0, and only entry 0, must be a genesis")
	case l.Op.Signs() != signs:
		return bad(index, "%s is not of kind %s", l.Op, l.Kind)
	}

	if time.Duration(s.Last-l.Time)*time.Microsecond > backward {
		s.Counts.Backward++
	}
	s.Last = l.Time
	if err := v.checkSideRecords(index, l); err != nil {
		return err
	}

	switch l.Kind {
	case leaf.Genesis:
		s.genesis(l)
		return nil
	case leaf.Intent:
		return v.intent(index, h, l)
	case leaf.Event:
		return v.event(index, l)
	}

	return v.closing(index, l)
}

// intent checks an entry that announces the use of a key.
func (v *verifier) intent(index uint64, h leaf.Hash, l *leaf.Leaf) error {
	s := v.s
	s.Counts.Intents++
	in := openIntent{Hash: h, Op: l.Op, ID: l.ID, Time: l.Time, Entitled: v.entitled, at: -1}
	var okKey, okTBS bool
	in.Key, okKey = l.Hash(leaf.TagKey)
	in.TBS, okTBS = l.Hash(leaf.TagTBSHash)
	in.Length, _ = l.Uint(leaf.TagTBSLength)
	in.Issuer, _ = l.Hash(leaf.TagIssuer)
	in.Grant, _ = l.Hash(leaf.TagGrant)
	in.Serial = bytes.Clone(l.Get(leaf.TagSerial))
	in.Shard, _ = l.Uint(leaf.TagShard)
	in.OfFile = signsFile(l.Op) && l.Get(leaf.TagEvidence) != nil
	in.Checked = l.Text(leaf.TagChecked)

	purpose, _ := l.Uint(leaf.TagPurpose)
	switch {
	case s.Retired:
		return bad(index, "it is an intent to sign, after the cluster was retired")
	case !okKey || !okTBS:
		return bad(index, "the intent names no key or nothing to sign")
	case !l.Op.Allows(purpose):
		return bad(index, "a key of purpose %d is not for %s", purpose, l.Op)
	}

	if err := s.bindPurpose(index, in.Key, purpose); err != nil {
		return err
	}
	if err := s.checkGrant(index, l, false); err != nil {
		return err
	}

	switch l.Op {
	case leaf.OpCertificate:
		if in.Serial == nil || in.Issuer == (leaf.Hash{}) {
			return bad(index, "the intent names no serial or no issuer")
		}
		if in.Shard > maxShard {
			return bad(index, "there is no shard %d", in.Shard)
		}
		in.at = len(s.serials)
		s.serials = append(s.serials, serialRecord{of: serialDigest(in.Issuer, in.Serial), intent: index, shard: uint32(in.Shard)})

	case leaf.OpCRL:
		if err := s.crlIntent(index, &in, l); err != nil {
			return err
		}
	}

	if l.Get(leaf.TagBatch) != nil { // several messages under one intent: OCSP responses alone
		in.Batch, _ = l.Uint(leaf.TagBatch)
		in.Tries, _ = l.Uint(leaf.TagMaxAttempts)
		if l.Op != leaf.OpOCSP || in.Batch == 0 || in.Batch > maxBatch {
			return bad(index, "the intent is for a batch of %d messages of %s", in.Batch, l.Op)
		}
	}

	if err := v.usesIntent(index, &in, l); err != nil {
		return err
	}

	s.Open[index] = in
	return nil
}

// maxBatch is the largest number of messages that one intent can be for.
const maxBatch = 4096

// sumAttempts adds up the attempts of a closing entry: a list of HSM and count.
func sumAttempts(l *leaf.Leaf) (n uint64, err error) {
	items, err := leaf.List(l.Get(leaf.TagAttempts))
	for i := 1; i < len(items); i += 2 {
		if len(items[i]) != 4 {
			return 0, errors.New("its attempts are not valid counts")
		}
		n += uint64(binary.BigEndian.Uint32(items[i]))
	}
	return n, err
}

// closing checks that an intent is closed, once, by an entry that names it.
func (v *verifier) closing(index uint64, l *leaf.Leaf) error {
	s := v.s
	in, ok := s.Open[l.Closes]
	if !ok {
		return bad(index, "it closes entry %d, which is not an open intent", l.Closes)
	}
	if h, _ := l.Hash(leaf.TagIntentHash); h != in.Hash || in.Op != l.Op || in.ID != l.ID {
		return bad(l.Closes, "entry %d, which closes it, names another intent", index)
	}

	delete(s.Open, l.Closes)
	switch l.Kind {
	case leaf.Failed:
		s.Counts.Failed++
		return nil

	case leaf.Orphan: // whatever may exist is revoked (P3)
		s.Counts.Orphans++
		if in.Op == leaf.OpCertificate {
			s.revoked = append(s.revoked, revocation{
				of:     serialDigest(in.Issuer, in.Serial),
				issuer: s.issuerNumber(in.Issuer),
				shard:  uint32(in.Shard),
				leaf:   index,
				orphan: l.Closes + 1,
			})
		}
		return nil
	}

	s.Counts.Done++
	artefact, ok := l.Hash(leaf.TagArtefact)
	if _, signed := l.Hash(leaf.TagSignature); !ok || !signed {
		return bad(index, "it records no result or no signature")
	}
	if err := v.usesDone(index, in, l); err != nil {
		return err
	}

	if in.Batch > 0 {
		if n, err := sumAttempts(l); err != nil || n < in.Batch || n > in.Batch*in.Tries {
			return bad(index, "it records %d attempts for a batch of %d messages", n, in.Batch)
		}
	}

	if at, ended := s.Destroyed[in.Key]; ended && at < l.Closes {
		return bad(l.Closes, "it signs with a key that entry %d ended", at)
	}
	if err := v.matchFiles(index, artefact); err != nil {
		return err
	}
	v.noteFileHash(in, artefact)

	switch {
	case l.Op == leaf.OpCRL && in.Numbered:
		s.CRLs[crlName(in.Issuer, in.Shard, in.Delta)] = recordedCRL{
			Leaf:   index,
			Hash:   artefact,
			TBS:    in.TBS,
			Issuer: in.Issuer,
			Shard:  in.Shard,
			Delta:  in.Delta,
			Number: in.Number,
			This:   in.This,
			Covers: in.Covers,
			Base:   in.Base,
			Since:  in.Since,
		}

	case l.Op == leaf.OpCertificate:
		return v.certificate(index, artefact, in, l)
	}

	return nil
}

// certificate checks the exported certificate against its intent and its done entry (P2, P3).
func (v *verifier) certificate(index uint64, artefact leaf.Hash, in openIntent, l *leaf.Leaf) error {
	switch {
	case v.cert.any && v.cert.index < index:
		return bad(v.cert.index, "a certificate of the export names it as its done entry, which it is not")
	case !v.cert.any || v.cert.index > index:
		return bad(index, "it records a certificate that is not in the export")
	}

	der := v.cert.der
	c, err := readCertificate(der)
	if err != nil {
		return bad(index, "its certificate: %v", err)
	}

	signature, _ := l.Hash(leaf.TagSignature)
	switch {
	case leaf.Sum(der) != artefact:
		return bad(index, "its certificate is not the one that was recorded")
	case leaf.Sum(c.tbs) != in.TBS || uint64(len(c.tbs)) != in.Length:
		return bad(index, "its certificate is not what the intent said would be signed")
	case !bytes.Equal(c.serial, in.Serial):
		return bad(index, "its certificate has serial %x, the intent %x", c.serial, in.Serial)
	case c.shard != in.Shard:
		return bad(index, "its certificate names the CRL of shard %d, the intent shard %d", c.shard, in.Shard)
	case in.Entitled > 0 && c.names != in.Entitled:
		return bad(index, "its certificate has %d names, the evidence of the intent authorizes %d", c.names, in.Entitled)
	case leaf.Sum(c.signature) != signature:
		return bad(index, "its certificate has a signature other than the one recorded")
	}

	name, known := c.issuer, false
	i, ok := v.issuers[in.Issuer]
	if ok {
		name, known = i.subject, true
	} else if leaf.Sum(c.spki) == in.Issuer { // a root that is no longer an issuer
		name, known = c.subject, true
	}

	if !known || !bytes.Equal(c.issuer, name) {
		return bad(index, "its certificate is by an issuer that the intent does not name, or whose certificate is not in the export")
	}
	if v.opt.Signatures && (!ok || !c.verifiedBy(i.cert)) {
		return bad(index, "its certificate is not signed by its issuer, or the issuer's certificate is not in the export")
	}
	if standing := v.s.Mounted && c.isBriefCA(); c.ca && !standing && !v.s.Grants[in.Grant].signsCA() {
		return bad(index, "it is the certificate of a CA, which the officers did not grant")
	}

	v.s.serials[in.at].ends = c.ends
	v.s.issuer(artefact)
	v.s.Counts.Certificates++
	return v.nextCertificate(index)
}

// matchFiles notes which of the requested files an entry records.
func (v *verifier) matchFiles(index uint64, artefact leaf.Hash) error {
	for _, f := range v.files[artefact] {
		if f.found {
			return &Violation{Index: index, File: f.Name, What: "a second entry records it"}
		}
		f.found, f.Index = true, index
	}
	return nil
}

// event checks an entry for an operation that uses no key.
func (v *verifier) event(index uint64, l *leaf.Leaf) error {
	s := v.s
	key, named := l.Hash(leaf.TagKey)
	state := l.Text(leaf.TagState)
	needs := false // a grant (P7)
	if err := s.checkRole(index, l); err != nil {
		return err
	}

	if (l.Op == leaf.OpPolicy || l.Op == leaf.OpRestore) && l.Text(leaf.TagPolicyKind) == "mount" && state != "retired" {
		s.Mounted = true // both need a grant. It stays so, as a request may be under way when the mount is retired
	}

	s.noteSigningPolicy(l)

	switch l.Op {
	case leaf.OpProposal, leaf.OpVote, leaf.OpGrant, leaf.OpGrantResult, leaf.OpProposalEnd:
		return v.approval(index, l)
	case leaf.OpUserList:
		return v.userListChange(index, l)
	case leaf.OpReport:
		report, _ := l.Hash(leaf.TagArtefact)
		return v.matchFiles(index, report)
	case leaf.OpKeyGenerate, leaf.OpKeyAdopt, leaf.OpKeyImport:
		needs = true
		if purpose, ok := l.Uint(leaf.TagPurpose); ok && named {
			if err := s.bindPurpose(index, key, purpose); err != nil {
				return err
			}
		}
	case leaf.OpKeyReplicate, leaf.OpPolicy:
		needs = true
	case leaf.OpKeyExport:
		needs = true
		s.Exported = append(s.Exported, Export{Entry: index, Key: l.Text(leaf.TagKeyName)})
	case leaf.OpHSMAdd:
		needs = true
		delete(s.HSMs, l.Text(leaf.TagMember))
	case leaf.OpKeyDestroy:
		needs = true
		if named {
			s.Destroyed[key], s.KeyStates[key] = index, "destroyed"
		}
	case leaf.OpKeyState:
		was := s.KeyStates[key]
		if was == "destroyed" || was == "quarantined" && state != "destroyed" && state != was || state == "usable" && was != "disabled" {
			return bad(index, "a key that is %q becomes %.20q", was, state)
		}
		s.KeyStates[key] = state
	case leaf.OpHSMState: // removing an HSM permanently needs a grant; the other changes are protective
		needs = state == "removed" || state == "retired"
		member := l.Text(leaf.TagMember)
		if was := s.HSMs[member]; state != "" && was != state && (was == "removed" || was == "retired") {
			return bad(index, "an HSM that was %s is %.20q again", was, state)
		} else if state != "" { // else its SO PIN was split
			s.HSMs[member] = state
		}
		s.Retired = s.Retired || state == "retired"
	case leaf.OpServiceAccount:
		needs = state == "renewed"
	case leaf.OpBackup: // a manifest alone reveals nothing
		needs = named || state != ""
		if named && v.exceedsGenesis(l) {
			return bad(index, "without a vote, it wraps a key to a token that leaf 0 does not name")
		}
	case leaf.OpRestore:
		needs = true
		if err := v.restored(index, l); err != nil {
			return err
		}
	case leaf.OpIssuerAdopt:
		needs = true
		if err := s.adopted(index, l); err != nil {
			return err
		}
	case leaf.OpIssuerRenew:
		needs = true
		if err := s.renewed(index, l); err != nil {
			return err
		}
	case leaf.OpImport:
		if _, ofIssuer := l.Hash(leaf.TagIssuer); !ofIssuer || l.Text(leaf.TagRequester) == "" {
			return bad(index, "it imports certificates, and names no issuer or no requester")
		}
	case leaf.OpErase:
		if err := v.erasure(index, l); err != nil {
			return err
		}
	case leaf.OpRecovery:
		needs = true
		if l.Get(leaf.TagWarrant) != nil {
			if err := v.recovery(index, l); err != nil {
				return err
			}
		}
		if err := s.raiseCRLNumber(index, l); err != nil {
			return err
		}
	case leaf.OpReplace:
		return v.replacement(index, l)
	case leaf.OpRevoke:
		needs = state == stateLost
		if err := s.revoke(index, l); err != nil {
			return err
		}
	case leaf.OpRelease:
		if err := s.release(index, l); err != nil {
			return err
		}
	}

	if err := s.checkGrant(index, l, needs); err != nil {
		return err
	}

	return v.signerEvent(index, l)
}
