package ca

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"chancery/audit"
)

// peerIssuers watches the audit log for signs that another node has changed the issuers. It only wakes [Registry.Follow], which reads the
// issuers from their rows.
type peerIssuers struct {
	begun   map[uint64]bool // the open intents of certificates that officers granted; used only by observe
	changed chan struct{}   // signals that such an intent was closed, or that an issuer was adopted or renewed
}

// observe is called for each entry of another node, in order. The audit log's sequencer calls it, so it must not block.
func (f *peerIssuers) observe(index uint64, l audit.Leaf) {
	if l.Op == audit.OpIssuerAdopt || l.Op == audit.OpIssuerRenew {
		f.notify()
	}
	if l.Op != audit.OpCertificate {
		return
	}

	// The certificate of an issuer always needs a grant, which its intent names. Its row exists only once that intent is closed.
	if _, granted := l.Hash(audit.TagGrant); granted && l.Kind == audit.KindIntent {
		f.begun[index] = true
	}
	if !f.begun[l.Closes] || l.Kind == audit.KindIntent {
		return
	}

	delete(f.begun, l.Closes)
	f.notify()
}

func (f *peerIssuers) notify() {
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// A new issuer's key needs time to reach this node's HSMs. The pause between attempts grows, as some issuers never load.
const (
	firstReloadPause   = 250 * time.Millisecond
	longestReloadPause = 10 * time.Second
)

// Follow loads the issuers and cross-certificates of other nodes until ctx is done.
func (reg *Registry) Follow(ctx context.Context) {
	var again <-chan time.Time
	pause := firstReloadPause
	for {
		select {
		case <-ctx.Done():
			return
		case <-reg.peers.changed:
			pause = firstReloadPause
		case <-again:
			pause = min(2*pause, longestReloadPause)
		}

		complete, err := reg.reload(ctx)
		if err != nil {
			reg.cfg.Log.Warn("the issuers of other nodes cannot be read now", "err", err)
		}
		if !complete {
			again = time.After(pause)
		}
	}
}

// reload brings all issuers up to date with their rows, and reports whether all of them could be loaded.
func (reg *Registry) reload(ctx context.Context) (complete bool, err error) {
	reg.replacing.Lock()
	defer reg.replacing.Unlock()

	recs, err := reg.cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return false, fmt.Errorf("reading issuers: %w", err)
	}

	complete = true
	for _, r := range recs {
		isNew, err := reg.loadRecord(r)
		if err != nil {
			reg.cfg.Log.Debug("an issuer of another node cannot sign here yet", "issuer", r.Name, "err", err)
			complete = false
		}
		if isNew {
			reg.cfg.Log.Info("another node has created or renewed an issuer", "issuer", r.Name)
		}
	}

	// An issuer that loads late, or whose parent does, may have been revoked long ago.
	for _, i := range reg.All() {
		if err := i.LoadRevoked(ctx); err != nil {
			return false, err
		}
	}

	return complete, nil
}

// loadRecord brings one issuer up to date with its row, and reports whether its certificate is new here. The caller holds
// reg.replacing.
func (reg *Registry) loadRecord(r IssuerRecord) (isNew bool, err error) {
	isNew = !reg.hasCertificate(r.Name, r.DER)
	if isNew {
		if err := reg.addIssuer(PutIssuer{Name: r.Name, KeyName: r.KeyName, Parent: r.Parent, DER: r.DER}, r.Adoption); err != nil {
			return false, err
		}
	}

	for _, c := range r.Cross {
		reg.addCross(r.SPKI, c)
	}
	if isNew {
		reg.onChange()
	}

	return isNew, nil
}

// hasCertificate reports whether an issuer exists with exactly that certificate.
func (reg *Registry) hasCertificate(name string, der []byte) bool {
	i, err := reg.Issuer(name)
	return err == nil && bytes.Equal(i.cert.Raw, der)
}
