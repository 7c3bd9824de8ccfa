// Package transfer is the server's part in moving keys between tokens: it relays public and wrapped data between
// two ceremony processes. Package keyops explains why that is safe. The caller writes the ledger entries.
//
// Mechanism numbers mean different things in different modules. So before real keys move between two tokens, a throwaway key
// tries each way that both claim to support. It must sign at the target, and unwrapping the same blob there with weaker
// attributes must fail.
package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// Source is the sending side of a ceremony: its process generates the transport key pair while keys are still being
// generated.
type Source struct {
	proc  *process.Ceremony
	ready chan struct{} // closed when the fields below are set
	tr    protocol.Transport
	err   error
}

// OpenSource starts the sending side on a member; End must be called.
func OpenSource(ctx context.Context, from process.Launcher, serial string, auth protocol.Mandate) (*Source, error) {
	proc, err := process.StartCeremony(ctx, from, serial, auth, true)
	if err != nil {
		return nil, err
	}
	src := &Source{proc: proc, ready: make(chan struct{})}
	go func() {
		defer close(src.ready)
		src.err = proc.Do(ctx, protocol.CmdTransport, struct{}{}, &src.tr)
	}()
	return src, nil
}

// Wait returns when the transport pair has been generated.
func (src *Source) Wait() error {
	<-src.ready
	return src.err
}

// End stops the process, even while it is still generating the pair.
func (src *Source) End() {
	src.proc.End()
	<-src.ready
}

// Copier copies keys between members. It remembers which wrapping method works from one token to
// another, by key type, so that each pair is tested once per process.
type Copier struct {
	log *slog.Logger

	mu    sync.Mutex
	known map[string]int
}

// NewCopier returns a copier that has tested no pair of tokens yet.
func NewCopier(log *slog.Logger) *Copier { return &Copier{log: log} }

func (p *Copier) cachedWay(key string) (int, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w, ok := p.known[key]
	return w, ok
}

func (p *Copier) cacheWay(key string, w int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.known == nil {
		p.known = map[string]int{}
	}
	p.known[key] = w
}

// Copy copies keys from a source that is ready to the token with that serial number, and reports each copy.
func (p *Copier) Copy(ctx context.Context, src *Source, target process.Launcher, serial string, auth protocol.Mandate,
	keys []protocol.KeyObject,
	report func(key protocol.KeyObject, mechanism string, made protocol.CreatedKey) error,
) error {
	so := !target.WeakUnwrap
	dst, err := process.StartCeremony(ctx, target, serial, auth, so)
	if err != nil {
		return err
	}
	defer dst.End()

	ask := protocol.NewKEKs{Modulus: src.tr.Modulus}
	wrap := make([]protocol.WrappedKey, len(keys))
	types := make([]uint, len(keys))
	for i, o := range keys {
		pub, _, err := keyalg.ParseSPKI(o.SPKI, o.Algorithm)
		if err != nil {
			return err
		}
		wrap[i] = protocol.WrappedKey{Key: o, Target: target.Name, Serial: dst.Token.Serial}
		if types[i] = keyalg.KeyTypeOf(pub); !slices.Contains(ask.Types, types[i]) {
			ask.Types = append(ask.Types, types[i])
		}
	}

	if err := ExchangeWrappingKeys(ctx, src.proc, dst, ask); err != nil {
		return err
	}

	for _, typ := range ask.Types {
		way, err := p.chooseWay(ctx, src.proc, dst, target, typ)
		if err != nil {
			return err
		}
		for i := range wrap {
			if types[i] == typ {
				wrap[i].Way = way
			}
		}
	}

	var wrapped []protocol.WrappedKey // a separate slice: decoding into wrap would overwrite the pinned bytes of the keys
	if err := src.proc.Do(ctx, protocol.CmdWrap, wrap, &wrapped); err != nil {
		return err
	}
	if len(wrapped) != len(wrap) {
		return fmt.Errorf("%d keys should have been wrapped, but %d were", len(wrap), len(wrapped))
	}

	for i := range wrap { // nothing but the blobs is taken from the source
		wrap[i].Blob = wrapped[i].Blob
	}

	var created []protocol.CreatedKey
	if err := dst.Do(ctx, protocol.CmdUnwrap, wrap, &created); err != nil {
		return err
	}
	if len(created) != len(keys) {
		return fmt.Errorf("%d keys should have been copied, but %d were", len(keys), len(created))
	}

	for i, o := range keys {
		if created[i].ID != o.ID || !bytes.Equal(created[i].SPKI, o.SPKI) {
			return errors.New("another key was copied")
		}
		if err := report(o, protocol.Ways[wrap[i].Way].Name, created[i]); err != nil {
			return err
		}
	}

	return nil
}

// ExchangeWrappingKeys gives the source the keys with which it wraps keys of these types to the target:
// new KEKs, and the target's own transport keys where both modules can do it in one hop.
func ExchangeWrappingKeys(ctx context.Context, src, dst *process.Ceremony, ask protocol.NewKEKs) error {
	var keks []protocol.WrappedKEK
	if err := dst.Do(ctx, protocol.CmdNewKEKs, ask, &keks); err != nil {
		return err
	}
	if err := src.Do(ctx, protocol.CmdImportKEKs, keks, &struct{}{}); err != nil {
		return err
	}

	if slices.ContainsFunc(protocol.WaysBetween(src.Token.Mechanisms, dst.Token.Mechanisms),
		func(i int) bool { return protocol.Ways[i].Hop != nil }) {
		var hops []protocol.Hop
		if err := dst.Do(ctx, protocol.CmdHopPair, ask.Types, &hops); err != nil {
			return err
		}
		if err := src.Do(ctx, protocol.CmdHopImport, hops, &struct{}{}); err != nil {
			return err
		}
	}

	return nil
}

// chooseWay sends a throwaway key between the two tokens and picks the first method that works. Two tokens are tested once
// per process, unless something was weak.
func (p *Copier) chooseWay(ctx context.Context, src, dst *process.Ceremony, target process.Launcher, keyType uint) (int, error) {
	pair := fmt.Sprintf("%s %s > %s %s, %s > %s, %d",
		src.Token.Fingerprint(), src.Token.Serial, dst.Token.Fingerprint(), dst.Token.Serial, src.Module, dst.Module, keyType)
	if w, ok := p.cachedWay(pair); ok {
		return w, nil
	}

	alg := protocol.TestAlgorithm(keyType, src.Token.Profile, dst.Token.Profile)
	if alg == "" {
		return 0, fmt.Errorf("keys of type %#x cannot be copied wrapped", keyType)
	}

	between := protocol.WaysBetween(src.Token.Mechanisms, dst.Token.Mechanisms)
	if len(between) == 0 {
		return 0, fmt.Errorf(
			"%w: the modules have no wrapping mechanism in common (one of AES key wrap 0x2109, 0x210A, 0x210B is needed on both sides); "+
				"use the vendor's own replication (replication: native)", protocol.ErrModule)
	}

	var key protocol.TestKey
	if err := src.Do(ctx, protocol.CmdWrapTest, protocol.WrapTest{Algorithm: alg, Ways: between}, &key); err != nil {
		return 0, err
	}

	var v protocol.TestVerdict
	if err := dst.Do(ctx, protocol.CmdUnwrapTest, key, &v); err != nil {
		return 0, err
	}

	switch {
	case v.Way < 0 || v.Way >= len(protocol.Ways):
		return 0, fmt.Errorf("%w: no wrapping method works between the modules; the last error was: %s", protocol.ErrModule, v.Why)
	case v.Weak && !target.WeakUnwrap:
		return 0, fmt.Errorf(
			"%w: the module of member %s ignores CKA_UNWRAP_TEMPLATE: it accepted a throwaway key with SENSITIVE=false, "+
				"so anyone with its PIN could read the keys. Accept that with weak_unwrap: true, or do not copy keys there",
			protocol.ErrModule, target.Name)
	}

	if !v.Weak { // otherwise a weakness accepted for one member would be accepted for the next
		p.cacheWay(pair, v.Way)
	}

	p.log.Info("wrapping method selected using a throwaway key", "from", src.Member, "to", dst.Member, "way", protocol.Ways[v.Way].Name)
	return v.Way, nil
}
