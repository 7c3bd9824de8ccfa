package integrity

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/internal/certfile"
)

func (r CRLRow) key() crlKey { return crlKey{r.Issuer, r.Shard, r.Delta} }

// crlKey identifies a series of CRLs: the complete CRLs of one shard of an issuer, or its delta CRLs.
type crlKey struct {
	issuer [32]byte
	shard  uint64
	delta  bool
}

func (k crlKey) String() string {
	s := fmt.Sprintf("the CRL of shard %d of issuer %x", k.shard, k.issuer[:4])
	if k.delta {
		return "the delta " + s[4:]
	}
	return s
}

// rows is what the entries read so far imply for the database's rows. Issuers are identified by the SHA-256 of their SPKI.
type rows struct {
	mayLackCRLs bool // see [Servable]

	serials     map[uint64]reserved         // by index of the intent; nil in the sweeper, which uses checkReserved instead
	revocations *revocationHistory          // nil if revocations are not checked
	numbers     map[[32]byte]audit.CRLScope // by issuer: the last CRL number, and the thisUpdate from which new shards continue
	intended    map[crlKey]audit.CRLScope   // the last CRL that has an intent
	signed      map[crlKey]audit.CRLScope   // the last CRL that has a done entry
	crls        map[crlKey]recordedCRL      // the same, with its hash; nil in the sweeper's round, as its front checks CRLs
	changed     map[crlKey]uint64           // index of the newest revocation or release in a shard
	above       map[[32]byte][32]byte       // by issuer: digest of the certificates above it that have no key here
	newest      map[[32]byte][32]byte       // by issuer that was renewed: SHA-256 of its certificate
	issuers     map[[32]byte]bool           // by SHA-256 of a stored issuer certificate: whether an entry has recorded it
	cluster     cluster
	approvals   approvals
	// gaps is set while only those entries of an archived segment are read that stay in the database. CRLs are missing between them, so the
	// checks that compare a CRL with the previous CRL are relaxed.
	gaps bool
}

// reserved is what an intent says about its serial number and its evidence. There is one value for every certificate, so the digests are
// truncated to 16 bytes.
type reserved struct {
	serial, evidence [16]byte
	shard            uint64
	kept             bool // see [audit.Leaf.KeepsEvidence]
	archived         bool // its row may have left the database
}

// recordedCRL is a CRL as its intent and done entry record it.
type recordedCRL struct {
	leaf   uint64
	hash   [32]byte
	number uint64
	covers uint64
	from   uint64 // for a delta CRL, the audit log size from which it lists the changes
}

func newRows() rows {
	return rows{
		serials:     map[uint64]reserved{},
		revocations: newRevocationHistory(),
		numbers:     map[[32]byte]audit.CRLScope{},
		intended:    map[crlKey]audit.CRLScope{},
		signed:      map[crlKey]audit.CRLScope{},
		crls:        map[crlKey]recordedCRL{},
		changed:     map[crlKey]uint64{},
		above:       map[[32]byte][32]byte{},
		newest:      map[[32]byte][32]byte{},
		issuers:     map[[32]byte]bool{},
		cluster:     newCluster(),
		approvals:   newApprovals(),
	}
}

// loadIssuers notes the stored certificates of issuers, so that the entries which record them can be recognized.
func (r *rows) loadIssuers(ctx context.Context, src Source) error {
	return src.Certificates.IssuerRows(ctx, func(i IssuerRow) error {
		if _, known := r.issuers[sha256.Sum256(i.DER)]; !known && r.revocations != nil {
			if c, err := certfile.Parse(i.DER); err == nil {
				r.revocations.ends[i.SPKI] = c.NotAfter
			}
		}

		hash := sha256.Sum256(i.DER)
		if _, known := r.issuers[hash]; !known {
			r.issuers[hash] = false
		}

		return nil
	})
}

// markRecorded notes that an entry records a certificate, if that is the certificate of an issuer.
func (r *rows) markRecorded(artefact [32]byte) {
	if _, issuer := r.issuers[artefact]; issuer {
		r.issuers[artefact] = true
	}
}

func serialDigest(issuer [32]byte, serial []byte) [16]byte {
	sum := sha256.Sum256(append(issuer[:], serial...))
	return [16]byte(sum[:16])
}

// intent checks an intent's grant and the purpose of its key, and notes the serial number or the CRL that it is for.
func (r *rows) intent(index uint64, l audit.Leaf) error {
	if err := r.approvals.checkNamedGrant(index, l); err != nil {
		return withPromise("P7", err)
	}
	if err := r.cluster.intent(index, l); err != nil {
		return withPromise("P8", err)
	}

	issuer, _ := l.Hash(audit.TagIssuer)
	serial, hasSerial := l.Get(audit.TagSerial)
	reservesSerial := l.Op == audit.OpCertificate && hasSerial
	if reservesSerial && r.serials != nil {
		evidence, _ := l.Hash(audit.TagEvidence)
		shard, _ := l.Uint(audit.TagShard)
		r.serials[index] = reserved{serialDigest(issuer, serial), [16]byte(evidence[:16]), shard, l.KeepsEvidence(), false}
	}

	if l.Op != audit.OpCRL {
		return nil
	}

	return withPromise("P4", r.crlIntent(index, issuer, l))
}

// scopeOf reads what the intent of a CRL promises; ok is false if it names no number.
func scopeOf(l audit.Leaf) (s audit.CRLScope, ok bool) {
	s.Number, ok = l.Uint(audit.TagCRLNumber)
	this, _ := l.Uint(audit.TagThisUpdate)
	s.ThisUpdate = time.Unix(int64(this), 0)
	s.Covers, _ = l.Uint(audit.TagCovers)
	s.Shard, _ = l.Uint(audit.TagShard)
	if number, delta := l.Uint(audit.TagBaseNumber); delta {
		s.Base = &audit.CRLBase{Number: number}
		s.Base.Covers, _ = l.Uint(audit.TagBaseCovers)
	}
	return s, ok
}

// crlIntent checks that a CRL continues the earlier CRLs (P4: revocation status is true). Numbers increase across all CRLs of an issuer.
// Within a shard, thisUpdate increases too, and the covered part of the audit log never shrinks.
func (r *rows) crlIntent(index uint64, issuer [32]byte, l audit.Leaf) error {
	s, ok := scopeOf(l)
	if !ok {
		return nil
	}

	k := crlKey{issuer, s.Shard, s.Base != nil}
	last, hasLast := r.intended[k]

	// A delta CRL has the number, date and coverage of the newest complete CRL. Its base is that CRL, or the base of the previous
	// delta CRL.
	if s.Base != nil {
		complete := r.signed[crlKey{issuer, s.Shard, false}]
		belongsToComplete := s.Number == complete.Number && s.ThisUpdate.Equal(complete.ThisUpdate) && s.Covers == complete.Covers
		keepsBase := hasLast && *s.Base == *last.Base
		validBase := keepsBase || *s.Base == audit.CRLBase{Number: complete.Number, Covers: complete.Covers}

		stray := !belongsToComplete || !validBase
		if stray && !r.gaps {
			return violate(index, "delta CRL %d is not that of complete CRL %d, or continues from another base", s.Number, complete.Number)
		}
		r.intended[k] = s
		return nil
	}

	ofIssuer, known := r.numbers[issuer]
	if !hasLast {
		last = audit.CRLScope{ThisUpdate: ofIssuer.ThisUpdate}
	}

	// The date may go back in one case: the last CRL is dated after this very intent, so a clock had run ahead. That is allowed
	// because RFC 5280 §5.2.3 orders CRLs by number.
	clockRanAhead := last.ThisUpdate.After(l.Time)
	lastDateKnown := known && !last.ThisUpdate.IsZero() && !r.gaps
	dateGoesBack := lastDateKnown && !clockRanAhead && !s.ThisUpdate.After(last.ThisUpdate)
	numberGoesBack := known && s.Number <= ofIssuer.Number
	validCoverage := s.Covers >= last.Covers && s.Covers <= index
	if numberGoesBack || dateGoesBack || !validCoverage {
		return violate(index, "CRL %d goes back before CRL %d, or covers what does not exist yet", s.Number, ofIssuer.Number)
	}

	ofIssuer.Number = s.Number
	r.numbers[issuer] = ofIssuer
	r.intended[k] = s
	return nil
}

// event applies an event to the expected revocations and issuers, and then has the cluster and the approvals check it.
func (r *rows) event(index uint64, l audit.Leaf) error {
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	switch l.Op {
	case audit.OpRevoke:
		issuer, _ := l.Hash(audit.TagIssuer)
		serial, _ := l.Get(audit.TagSerial)
		at, _ := l.Uint(audit.TagRevokedAt)
		now := rowEvent{index: index, what: rowRevoked, issuer: issuer, serial: serial, reason: text(audit.TagReason), at: at}
		now.shard, _ = l.Uint(audit.TagShard)
		now.listedUntil, _ = l.Uint(audit.TagListedUntil)

		var dated bool
		now.since, dated = l.Uint(audit.TagCompromised)
		if dated && (now.since == 0 || now.reason != reasonKeyCompromise) {
			return violate(index, "it has the date of a compromise, and revokes for another reason or with no time")
		}

		// There are four ways to revoke a certificate whose issuance this audit log does not record.
		if text(audit.TagState) == stateLost {
			// Its entry was abandoned by a recovery.
			if _, granted := l.Hash(audit.TagGrant); !granted {
				return violate(index, "it revokes what was lost, without a recovery")
			}
			now.issuedElsewhere = true
		} else if l.RevokesUnrecorded() {
			// An intruder has left it out, and a signer has noticed.
			now.issuedElsewhere = true
		} else if _, now.issuedElsewhere = l.Hash(audit.TagForeign); now.issuedElsewhere {
			// An adopted issuer issued it before its adoption.
			if now.ends, _ = l.Uint(audit.TagNotAfter); now.ends == 0 {
				return violate(index, "it does not say when the revoked certificate expires")
			}
		} else if _, now.issuedElsewhere = l.Get(audit.TagSource); now.issuedElsewhere {
			// The predecessor from which this audit log was restored issued the certificate.
			var err error
			if now.ends, err = r.approvals.restoring.revocation(index, l); err != nil {
				return withPromise("P4", err)
			}
		}

		r.noteRevocation(now)
		r.noteBlock(index, l, rowBlocked)

	case audit.OpRelease:
		issuer, _ := l.Hash(audit.TagIssuer)
		serial, _ := l.Get(audit.TagSerial)
		shard, _ := l.Uint(audit.TagShard)
		r.noteRevocation(rowEvent{index: index, what: rowReleased, issuer: issuer, serial: serial, shard: shard})

	case audit.OpKeyBlock:
		r.noteBlock(index, l, rowBlocked)

	case audit.OpKeyUnblock:
		r.noteBlock(index, l, rowFreed)

	case audit.OpIssuerAdopt:
		if issuer, _ := l.Hash(audit.TagIssuer); r.numbers[issuer].Number > 0 {
			return violate(index, "it adopts an issuer that already exists")
		}
		r.takeOverIssuer(l)

	case audit.OpIssuerRenew:
		r.renewIssuer(l)

	case audit.OpRestore:
		r.takeOverIssuer(l)

	case audit.OpRecovery:
		if number, ok := l.Uint(audit.TagCRLNumber); ok {
			issuer, _ := l.Hash(audit.TagIssuer)
			this, _ := l.Uint(audit.TagThisUpdate)
			if err := r.raiseCRLNumber(index, issuer, number, time.Unix(int64(this), 0)); err != nil {
				return err
			}
		}
	}

	if err := r.cluster.event(index, l); err != nil {
		return withPromise("P8", err)
	}

	return withPromise("P7", r.approvals.event(index, l))
}

// takeOverIssuer notes an issuer that comes from a predecessor or from another CA, with its certificate and the number from which
// its CRLs continue. Its key is noted by [cluster.event].
func (r *rows) takeOverIssuer(l audit.Leaf) {
	if artefact, ok := l.Hash(audit.TagArtefact); ok {
		r.markRecorded(artefact)
		issuer, _ := l.Hash(audit.TagIssuer)
		number, _ := l.Uint(audit.TagCRLNumber)
		this, _ := l.Uint(audit.TagThisUpdate)
		r.numbers[issuer] = audit.CRLScope{Number: number, ThisUpdate: time.Unix(int64(this), 0)}
		if above, ok := l.Hash(audit.TagChain); ok {
			r.above[issuer] = above
		}
	}
}

// renewIssuer notes the new certificate of an issuer, and those above it. Its CRL numbers continue.
func (r *rows) renewIssuer(l audit.Leaf) {
	artefact, _ := l.Hash(audit.TagArtefact)
	issuer, _ := l.Hash(audit.TagIssuer)
	r.markRecorded(artefact)
	r.newest[issuer] = artefact
	if above, ok := l.Hash(audit.TagChain); ok {
		r.above[issuer] = above
	} else {
		delete(r.above, issuer)
	}
}

// raiseCRLNumber applies a recovery's entry for an issuer. CRLs that were published in the lost time are not in the audit log, so the
// numbers continue above the given number, and the dates of all shards after the given time.
func (r *rows) raiseCRLNumber(index uint64, issuer [32]byte, number uint64, this time.Time) error {
	if last := r.numbers[issuer]; number <= last.Number || this.Before(last.ThisUpdate) {
		return violate(index, "CRL numbers go back below %d", last.Number)
	}

	for k, s := range r.intended {
		if k.issuer != issuer {
			continue
		}
		if this.Before(s.ThisUpdate) && !r.gaps {
			return violate(index, "%s goes back before %s", k, s.ThisUpdate.UTC().Format(time.RFC3339))
		}
		s.ThisUpdate = this
		r.intended[k] = s
	}

	r.numbers[issuer] = audit.CRLScope{Number: number, ThisUpdate: this}
	return nil
}

// noteRevocation notes a revocation, or the release of a hold.
func (r *rows) noteRevocation(e rowEvent) {
	r.changed[crlKey{issuer: e.issuer, shard: e.shard}] = e.index
	r.changed[crlKey{issuer: e.issuer}] = e.index // the CRL of shard 0 lists all
	r.revocations.note(e)
}

// noteBlock notes that a subject's key is blocked or unblocked, if the entry names one.
func (r *rows) noteBlock(index uint64, l audit.Leaf, what rowKind) {
	if key, ok := l.Hash(audit.TagBlocked); ok {
		reason, _ := l.Get(audit.TagReason)
		r.revocations.note(rowEvent{index: index, what: what, issuer: key, reason: string(reason)})
	}
}

// orphan notes that an orphan entry revokes the serial number of its intent, because the certificate may exist although it was
// never released. If the serial was revoked before, that revocation stays.
func (r *rows) orphan(index uint64, in audit.Leaf) {
	if serial, ok := in.Get(audit.TagSerial); ok {
		issuer, _ := in.Hash(audit.TagIssuer)
		shard, _ := in.Uint(audit.TagShard)
		r.noteRevocation(rowEvent{index: index, what: rowOrphaned, issuer: issuer, serial: serial, shard: shard, reason: "unspecified"})
	}
}

// crlDone notes a CRL that was signed, given its intent and its done entry.
func (r *rows) crlDone(index uint64, in, done audit.Leaf) {
	s, numbered := scopeOf(in)
	if !numbered {
		return
	}

	issuer, _ := in.Hash(audit.TagIssuer)
	k := crlKey{issuer, s.Shard, s.Base != nil}
	r.signed[k] = s

	if r.crls == nil {
		return
	}

	c := recordedCRL{leaf: index, number: s.Number, covers: s.Covers}
	if s.Base != nil {
		c.from = s.Base.Covers
	}
	c.hash, _ = done.Hash(audit.TagArtefact)
	r.crls[k] = c
}

// finish checks the rows against what all entries have said.
func (r *rows) finish(ctx context.Context, src Source, checkpointKeys [][]byte) error {
	if err := r.checkIssuanceRows(ctx, src); err != nil {
		return withPromise("P4", err)
	}
	if err := r.approvals.finish(ctx, src); err != nil {
		return withPromise("P7", err)
	}
	if err := r.approvals.checkPolicies(ctx, src); err != nil {
		return err
	}
	return withPromise("P8", r.cluster.finish(ctx, src, checkpointKeys))
}

// checkIssuanceRows checks the rows of serial numbers, issuers and CRLs. Revocations have been checked page by page.
func (r *rows) checkIssuanceRows(ctx context.Context, src Source) error {
	if err := r.checkSerialRows(ctx, src); err != nil {
		return err
	}
	if err := r.checkIssuerRows(ctx, src); err != nil {
		return err
	}
	if r.mayLackCRLs {
		return nil
	}
	return r.checkCRLRows(ctx, src)
}

// checkSerialRows checks that every serial number that an intent reserved is stored with its evidence. Only that row keeps the
// serial from being used again.
func (r *rows) checkSerialRows(ctx context.Context, src Source) error {
	if r.serials == nil {
		return nil
	}

	err := src.Certificates.SerialRows(ctx, func(s SerialRow) error {
		want, ok := r.serials[s.Intent]
		if !ok || want.serial != serialDigest(s.Issuer, s.Serial) {
			return nil // a row without an entry only blocks a serial, which does no harm
		}
		if want.shard != s.Shard {
			return violate(s.Intent, "the database has its serial in shard %d, the entry in %d", s.Shard, want.shard).In("serial")
		}
		if want.kept && s.Evidence == nil {
			return violate(s.Intent, "the evidence that it relies on is missing").In("serial")
		}
		if d := audit.EvidenceDigest(s.Evidence); s.Evidence != nil && want.evidence != [16]byte(d[:16]) {
			return violate(s.Intent, "the evidence that is stored for it is not what it relies on").In("serial")
		}

		delete(r.serials, s.Intent)
		return nil
	})
	if err != nil {
		return err
	}

	for intent, want := range r.serials {
		if !want.archived {
			return violate(intent, "the serial that it reserved is not stored: it could be reused").In("serial")
		}
	}

	return nil
}

// aboveDigest returns the value of audit.TagChain; zero if there is none.
func aboveDigest(ders []byte) (d [32]byte) {
	if len(ders) > 0 {
		d = sha256.Sum256(ders)
	}
	return d
}

// checkIssuerRows checks each stored issuer's certificate, chain and CRL number against the entries.
func (r *rows) checkIssuerRows(ctx context.Context, src Source) error {
	return src.Certificates.IssuerRows(ctx, func(i IssuerRow) error {
		last := r.numbers[i.SPKI]
		c, err := certfile.Parse(i.DER)
		certifiesKey := err == nil && sha256.Sum256(c.RawSubjectPublicKeyInfo) == i.SPKI
		recorded := r.issuers[sha256.Sum256(i.DER)]

		switch {
		case !certifiesKey || !recorded:
			return violate(0, "no entry records the certificate of issuer %q", i.Name)
		case r.newest[i.SPKI] != [32]byte{} && r.newest[i.SPKI] != sha256.Sum256(i.DER):
			return violate(0, "issuer %q has a certificate that was replaced", i.Name)
		case i.CRLNumber != last.Number:
			return violate(0, "issuer %q is at CRL %d, the entries are at %d", i.Name, i.CRLNumber, last.Number)
		case r.above[i.SPKI] != aboveDigest(i.Above):
			return violate(0, "the certificates above issuer %q are not those that were adopted with it", i.Name)
		}
		return nil
	})
}
