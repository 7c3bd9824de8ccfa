package ca

import (
	"bytes"
	"slices"
)

// successors returns the issuers that took an issuer's place, as officers decided, nearest first.
func (i *Issuer) successors() (line []*Issuer) {
	for first := i; i.settings().Successor != ""; {
		next, err := i.registry.Issuer(i.settings().Successor)
		if err != nil {
			break
		}

		// Each issuer's settings name its successor separately, so they can form a cycle.
		if next == first || slices.Contains(line, next) {
			break
		}

		line = append(line, next)
		i = next
	}
	return line
}

// Successors returns the names of the issuers that took an issuer's place, nearest first.
func (reg *Registry) Successors(name string) (names []string) {
	if name == "" {
		return nil
	}
	i, err := reg.Issuer(name)
	if err != nil {
		return nil
	}

	for _, next := range i.successors() {
		names = append(names, next.name)
	}
	return names
}

// Predecessors returns the issuers whose place an issuer took. All are named by the SHA-256 of their SPKI.
func (reg *Registry) Predecessors(spki [32]byte) (before [][32]byte) {
	for _, i := range reg.All() {
		if slices.ContainsFunc(i.successors(), func(next *Issuer) bool { return next.spki == spki }) {
			before = append(before, i.spki)
		}
	}
	return before
}

// inPlaceOf returns the issuer that serves a request which names one: that issuer until it is closed, and then its successor.
func (reg *Registry) inPlaceOf(name string) string {
	if name == "" {
		return name
	}
	i, err := reg.Issuer(name)
	if err != nil {
		return name // the caller's own lookup reports the error
	}
	if !i.settings().Closed {
		return name
	}

	for _, next := range i.successors() {
		if !next.settings().Closed {
			return next.name
		}
	}
	return name
}

// defaultChain is the chain that comes with an issuer's certificates. While a new root is being distributed, it continues
// through the root's cross-certificate: clients then accept it whichever of the two roots they trust.
func (i *Issuer) defaultChain() [][]byte {
	detour, _ := i.detour()
	return slices.Concat(i.chain(), detour)
}

// detour returns the cross-certificate that the setting chain_via asks for, followed by the chain of its signer, and the root at
// which that chain ends. Without that setting it returns the [Issuer.externalDetour].
func (i *Issuer) detour() (chain [][]byte, root []byte) {
	top := i.top()
	via := top.settings().ChainVia
	if via == "" {
		return top.externalDetour()
	}

	by, err := i.registry.Issuer(via)
	if err != nil {
		return nil, nil
	}

	// The detour must not lead through a revoked CA, and cannot be appended to a chain that continues at an external one.
	if by.chainRevoked() || len(top.externalChain) > 0 {
		return nil, nil
	}

	i.registry.mu.RLock()
	cross := top.cross
	i.registry.mu.RUnlock()

	for _, c := range slices.Backward(cross) {
		if c.By == via && !c.expired(i.registry.cfg.Now()) {
			return slices.Concat([][]byte{c.DER}, by.chain()), by.top().rootCertificate()
		}
	}

	return nil, nil
}

// externalDetour returns the longest continuation of an adopted issuer's chain through cross-certificates of its root, and the root at
// which that ends. Both are nil if there is none.
func (i *Issuer) externalDetour() (chain [][]byte, root []byte) {
	i.registry.mu.RLock()
	cross := i.cross
	i.registry.mu.RUnlock()

	own := i.chain()
	for _, c := range cross {
		path := c.path()
		below := len(path) - 1 // how many are below its root
		continuesOwn := below > len(own)+len(chain) && slices.EqualFunc(path[:len(own)], own, bytes.Equal)
		if continuesOwn && !c.expired(i.registry.cfg.Now()) {
			chain = path[len(own):below]
			root = path[below]
		}
	}
	return chain, root
}

// top returns the highest local issuer above an issuer, which may be itself.
func (i *Issuer) top() *Issuer {
	for !i.IsTop() {
		up, err := i.registry.Issuer(i.parent)
		if err != nil {
			break
		}
		i = up
	}
	return i
}

// MainChain returns the default issuer and the local issuers above it by name, from the top, and the certificate of their root,
// which may have expired. Both are empty if the default issuer is not loaded.
func (reg *Registry) MainChain() (names []string, root []byte) {
	name := ""
	if r := reg.inForce.Load(); r != nil {
		name = r.issuer
	}

	i, err := reg.Issuer(name)
	if err != nil {
		return nil, nil
	}
	root = i.top().rootCertificate()

	for err == nil {
		names = slices.Insert(names, 0, i.name)
		if i.IsTop() {
			break
		}
		i, err = reg.Issuer(i.parent)
	}

	return names, root
}
