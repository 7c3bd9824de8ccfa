package verify

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/internal/certfile"
)

func (r CRLRow) key() crlKey { return crlKey{r.Issuer, r.Shard, r.Delta} }

// crlKey names a CRL: that of a shard of an issuer, or the delta CRL of it.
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

// rows is the content that the leaves imply for the database's rows.
type rows struct {
	serials   map[uint64]reserved         // by intent; nil: not followed, see [Source]
	past      *revocationHistory          // nil: revocations are not followed
	numbers   map[[32]byte]audit.CRLScope // by issuer: the last number; thisUpdate that shards without a CRL continue from
	scopes    map[crlKey]audit.CRLScope   // the last that was intended
	made      map[crlKey]audit.CRLScope   // the last that is done
	crls      map[crlKey]recordedCRL      // nil: not followed, the sweeper inspects CRLs more often
	sharded   map[[32]byte]bool           // issuers that have CRLs of more than one shard
	changed   map[crlKey]uint64           // leaf of the newest revocation or release in a shard
	above     map[[32]byte][32]byte       // by issuer: digest of the certificates above it that have no key here
	newest    map[[32]byte][32]byte       // by issuer that was renewed: SHA-256 of its certificate
	issuers   map[[32]byte]bool           // SHA-256 of issuers' certificates: a done leaf names it
	cluster   cluster
	approvals approvals
	gaps      bool // the entries that are being read are those that stay of an archived stretch, so CRLs are missing between them
}

// reserved is what an intent says of its serial and its evidence, truncated to 16 bytes each.
type reserved struct {
	serial, evidence [16]byte
	shard            uint64
	kept             bool // see [audit.Leaf.KeepsEvidence]
	archived         bool // its row may have left the database
}

type recordedCRL struct {
	leaf   uint64
	hash   [32]byte
	number uint64
	covers uint64
	from   uint64 // of a delta CRL: changes from this ledger size on are on it
}

func newRows() rows {
	return rows{
		serials:   map[uint64]reserved{},
		past:      newRevocationHistory(),
		numbers:   map[[32]byte]audit.CRLScope{},
		scopes:    map[crlKey]audit.CRLScope{},
		made:      map[crlKey]audit.CRLScope{},
		crls:      map[crlKey]recordedCRL{},
		sharded:   map[[32]byte]bool{},
		changed:   map[crlKey]uint64{},
		above:     map[[32]byte][32]byte{},
		newest:    map[[32]byte][32]byte{},
		issuers:   map[[32]byte]bool{},
		cluster:   newCluster(),
		approvals: newApprovals(),
	}
}

// loadIssuers notes the issuers' certificates, so that they are recognized among the done leaves.
func (r *rows) loadIssuers(ctx context.Context, src Source) error {
	return src.Certificates.IssuerRows(ctx, func(i IssuerRow) error {
		if _, known := r.issuers[sha256.Sum256(i.DER)]; !known && r.past != nil {
			if c, err := certfile.Parse(i.DER); err == nil {
				r.past.ends[i.SPKI] = c.NotAfter
			}
		}

		hash := sha256.Sum256(i.DER)
		if _, known := r.issuers[hash]; !known {
			r.issuers[hash] = false
		}

		return nil
	})
}

func (r *rows) certificate(artefact [32]byte) {
	if _, issuer := r.issuers[artefact]; issuer {
		r.issuers[artefact] = true
	}
}

func serialDigest(issuer [32]byte, serial []byte) [16]byte {
	sum := sha256.Sum256(append(issuer[:], serial...))
	return [16]byte(sum[:16])
}

// intent follows grants, reserved serials, and the numbers of CRLs, which only increase (P4).
func (r *rows) intent(index uint64, l audit.Leaf) error {
	if err := r.approvals.granted(index, l); err != nil {
		return withPromise("P7", err)
	}
	if err := r.cluster.intent(index, l); err != nil {
		return withPromise("P8", err)
	}

	issuer, _ := l.Hash(audit.TagIssuer)
	if serial, ok := l.Get(audit.TagSerial); ok && l.Op == audit.OpCertificate && r.serials != nil {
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

// crlIntent checks that numbers increase across all CRLs of an issuer, and thisUpdate and coverage across those of a shard.
// Only a CRL that was dated ahead of the next one's intent, by a clock that had run ahead, is followed by an earlier one: RFC
// 5280 §5.2.3 orders CRLs by number. A delta CRL belongs to the newest complete one, and continues from it or from the base
// of the previous delta CRL.
func (r *rows) crlIntent(index uint64, issuer [32]byte, l audit.Leaf) error {
	s, ok := scopeOf(l)
	if !ok {
		return nil
	}

	k := crlKey{issuer, s.Shard, s.Base != nil}
	last, again := r.scopes[k]
	if s.Base != nil {
		whole := r.made[crlKey{issuer, s.Shard, false}]
		itself := audit.CRLBase{Number: whole.Number, Covers: whole.Covers}
		stray := s.Number != whole.Number || !s.ThisUpdate.Equal(whole.ThisUpdate) || s.Covers != whole.Covers ||
			*s.Base != itself && (!again || *s.Base != *last.Base)
		if stray && !r.gaps {
			return violate(index, "delta CRL %d is not that of complete CRL %d, or continues from another base", s.Number, whole.Number)
		}
		r.scopes[k] = s
		return nil
	}

	of, known := r.numbers[issuer]
	if !again {
		last = audit.CRLScope{ThisUpdate: of.ThisUpdate}
	}

	back := known && !s.ThisUpdate.After(last.ThisUpdate) && !last.ThisUpdate.IsZero() && !last.ThisUpdate.After(l.Time)
	if known && s.Number <= of.Number || back && !r.gaps || s.Covers < last.Covers || s.Covers > index {
		return violate(index, "CRL %d goes back before CRL %d, or covers what does not exist yet", s.Number, of.Number)
	}

	of.Number = s.Number
	r.numbers[issuer], r.scopes[k] = of, s
	return nil
}

// event follows revocations, key generation, members that joined and officers' decisions.
func (r *rows) event(index uint64, l audit.Leaf) error {
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	switch l.Op {
	case audit.OpRevoke:
		issuer, _ := l.Hash(audit.TagIssuer)
		serial, _ := l.Get(audit.TagSerial)
		at, _ := l.Uint(audit.TagRevokedAt)
		now := rowEvent{index: index, what: rowRevoked, issuer: issuer, serial: serial, reason: text(audit.TagReason), at: at}
		now.shard, _ = l.Uint(audit.TagShard)

		if text(audit.TagState) == stateLost { // issued in an entry that a recovery gave up
			if _, granted := l.Hash(audit.TagGrant); !granted {
				return violate(index, "it revokes what was lost, without a recovery")
			}
			now.carried = true
		} else if _, now.carried = l.Hash(audit.TagForeign); now.carried { // issued by an adopted issuer before its adoption
			if now.ends, _ = l.Uint(audit.TagNotAfter); now.ends == 0 {
				return violate(index, "it does not say when the revoked certificate expires")
			}
		} else if _, now.carried = l.Get(audit.TagSource); now.carried {
			var err error
			if now.ends, err = r.approvals.restoring.revocation(index, l); err != nil {
				return withPromise("P4", err)
			}
		}

		r.change(now)
		r.block(index, l, rowBlocked)

	case audit.OpRelease:
		issuer, _ := l.Hash(audit.TagIssuer)
		serial, _ := l.Get(audit.TagSerial)
		shard, _ := l.Uint(audit.TagShard)
		r.change(rowEvent{index: index, what: rowReleased, issuer: issuer, serial: serial, shard: shard})

	case audit.OpKeyBlock:
		r.block(index, l, rowBlocked)

	case audit.OpKeyUnblock:
		r.block(index, l, rowFreed)

	case audit.OpIssuerAdopt:
		if issuer, _ := l.Hash(audit.TagIssuer); r.numbers[issuer].Number > 0 {
			return violate(index, "it adopts an issuer that already exists")
		}
		r.restored(l)

	case audit.OpIssuerRenew:
		r.renewed(l)

	case audit.OpRestore:
		r.restored(l)

	case audit.OpRecovery:
		if number, ok := l.Uint(audit.TagCRLNumber); ok {
			issuer, _ := l.Hash(audit.TagIssuer)
			this, _ := l.Uint(audit.TagThisUpdate)
			if err := r.raised(index, issuer, number, time.Unix(int64(this), 0)); err != nil {
				return err
			}
		}
	}

	if err := r.cluster.event(index, l); err != nil {
		return withPromise("P8", err)
	}

	return withPromise("P7", r.approvals.event(index, l))
}

// restored takes over an issuer of a predecessor, or of another CA, with its certificate and the number from which its CRLs
// continue. ([cluster.event] takes keys over.)
func (r *rows) restored(l audit.Leaf) {
	if artefact, ok := l.Hash(audit.TagArtefact); ok {
		r.certificate(artefact)
		issuer, _ := l.Hash(audit.TagIssuer)
		number, _ := l.Uint(audit.TagCRLNumber)
		this, _ := l.Uint(audit.TagThisUpdate)
		r.numbers[issuer] = audit.CRLScope{Number: number, ThisUpdate: time.Unix(int64(this), 0)}
		if above, ok := l.Hash(audit.TagChain); ok {
			r.above[issuer] = above
		}
	}
}

// renewed records the new certificate of an issuer and those above it. Its CRLs continue.
func (r *rows) renewed(l audit.Leaf) {
	artefact, _ := l.Hash(audit.TagArtefact)
	issuer, _ := l.Hash(audit.TagIssuer)
	r.certificate(artefact)
	r.newest[issuer] = artefact
	if above, ok := l.Hash(audit.TagChain); ok {
		r.above[issuer] = above
	} else {
		delete(r.above, issuer)
	}
}

// raised records that after a recovery CRLs continue above a number, and all shards after a time.
func (r *rows) raised(index uint64, issuer [32]byte, number uint64, this time.Time) error {
	if last := r.numbers[issuer]; number <= last.Number || this.Before(last.ThisUpdate) {
		return violate(index, "CRL numbers go back below %d", last.Number)
	}

	for k, s := range r.scopes {
		if k.issuer != issuer {
			continue
		}
		if this.Before(s.ThisUpdate) && !r.gaps {
			return violate(index, "%s goes back before %s", k, s.ThisUpdate.UTC().Format(time.RFC3339))
		}
		s.ThisUpdate = this
		r.scopes[k] = s
	}

	r.numbers[issuer] = audit.CRLScope{Number: number, ThisUpdate: this}
	return nil
}

// change notes a revocation or release.
func (r *rows) change(e rowEvent) {
	r.changed[crlKey{issuer: e.issuer, shard: e.shard}] = e.index
	r.past.note(e)
}

// block notes that a key is blocked or unblocked.
func (r *rows) block(index uint64, l audit.Leaf, what rowKind) {
	if key, ok := l.Hash(audit.TagBlocked); ok {
		reason, _ := l.Get(audit.TagReason)
		r.past.note(rowEvent{index: index, what: what, issuer: key, reason: string(reason)})
	}
}

// orphan records that a certificate that may exist and was never released is revoked (P3), unless someone who had it
// requested that earlier.
func (r *rows) orphan(index uint64, in audit.Leaf) {
	if serial, ok := in.Get(audit.TagSerial); ok {
		issuer, _ := in.Hash(audit.TagIssuer)
		shard, _ := in.Uint(audit.TagShard)
		r.change(rowEvent{index: index, what: rowOrphaned, issuer: issuer, serial: serial, shard: shard, reason: "unspecified"})
	}
}

func (r *rows) crl(index uint64, in, done audit.Leaf) {
	s, numbered := scopeOf(in)
	if !numbered {
		return
	}

	issuer, _ := in.Hash(audit.TagIssuer)
	k := crlKey{issuer, s.Shard, s.Base != nil}
	r.made[k] = s
	if s.Shard != 0 {
		r.sharded[issuer] = true // each says which certificates it is for
	}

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

// finish checks the rows against the leaves.
func (r *rows) finish(ctx context.Context, src Source, checkpointKeys [][]byte) error {
	if err := r.revocationRows(ctx, src); err != nil {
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

// revocationRows checks serials, revocations and CRLs against the leaves.
func (r *rows) revocationRows(ctx context.Context, src Source) error {
	if err := r.serialRows(ctx, src); err != nil {
		return err
	}
	if err := r.issuerRows(ctx, src); err != nil {
		return err
	}
	return r.crlRows(ctx, src)
}

// serialRows checks that each reserved serial is stored.
func (r *rows) serialRows(ctx context.Context, src Source) error {
	if r.serials == nil {
		return nil
	}

	err := src.Certificates.SerialRows(ctx, func(s SerialRow) error {
		want, ok := r.serials[s.Intent]
		if !ok || want.serial != serialDigest(s.Issuer, s.Serial) {
			return nil // one that no entry names blocks a serial and does no other harm
		}
		if want.shard != s.Shard {
			return violate(s.Intent, "the database has its serial in shard %d, the entry in %d", s.Shard, want.shard)
		}
		if want.kept && s.Evidence == nil {
			return violate(s.Intent, "the evidence that it relies on is missing")
		}
		if d := audit.EvidenceDigest(s.Evidence); s.Evidence != nil && want.evidence != [16]byte(d[:16]) {
			return violate(s.Intent, "the evidence that is stored for it is not what it relies on")
		}

		delete(r.serials, s.Intent)
		return nil
	})
	if err != nil {
		return err
	}

	for intent, want := range r.serials {
		if !want.archived {
			return violate(intent, "the serial that it reserved is not stored: it could be reused")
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

func (r *rows) issuerRows(ctx context.Context, src Source) error {
	return src.Certificates.IssuerRows(ctx, func(i IssuerRow) error {
		last := r.numbers[i.SPKI]
		c, err := certfile.Parse(i.DER)
		switch {
		case err != nil || sha256.Sum256(c.RawSubjectPublicKeyInfo) != i.SPKI || !r.issuers[sha256.Sum256(i.DER)]:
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
