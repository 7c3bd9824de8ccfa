package ca

import "slices"

// successors returns the issuers that took an issuer's place, as officers decided, nearest first.
func (reg *Registry) successors(i *issuer) (line []*issuer) {
	for first := i; i.settings().Successor != ""; {
		next, err := reg.issuer(i.settings().Successor)
		if err != nil || next == first || slices.Contains(line, next) {
			break
		}
		line = append(line, next)
		i = next
	}
	return line
}

// Successors returns the names of the issuers that took an issuer's place, nearest first.
func (reg *Registry) Successors(name string) (names []string) {
	i, err := reg.issuer(name)
	if err != nil || name == "" {
		return nil
	}
	for _, next := range reg.successors(i) {
		names = append(names, next.name)
	}
	return names
}

// Predecessors returns the issuers whose place an issuer took. All are named by the SHA-256 of their SPKI.
func (reg *Registry) Predecessors(spki [32]byte) (before [][32]byte) {
	for _, i := range reg.all() {
		if slices.ContainsFunc(reg.successors(i), func(next *issuer) bool { return next.spki == spki }) {
			before = append(before, i.spki)
		}
	}
	return before
}

// inPlaceOf returns the issuer that serves a request which names one: that issuer until it is closed, and then its successor.
func (reg *Registry) inPlaceOf(name string) string {
	i, err := reg.issuer(name)
	if err != nil || name == "" || !i.settings().Closed {
		return name
	}
	for _, next := range reg.successors(i) {
		if !next.settings().Closed {
			return next.name
		}
	}
	return name
}

// defaultChain is the chain that comes with an issuer's certificates. While a new root is being distributed, it continues
// through the root's cross-certificate: clients then accept it whichever of the two roots they trust.
func (reg *Registry) defaultChain(i *issuer) [][]byte {
	chain := reg.chain(i)
	top := reg.top(i)
	via := top.settings().ChainVia
	if via == "" {
		return chain
	}
	by, err := reg.issuer(via)
	if err != nil || reg.chainRevoked(by) || len(top.externalChain) > 0 {
		return chain
	}
	reg.mu.RLock()
	cross := top.cross
	reg.mu.RUnlock()
	for _, c := range slices.Backward(cross) {
		if c.By == via && !c.expired(reg.cfg.Now()) {
			return slices.Concat(chain, [][]byte{c.DER}, reg.chain(by))
		}
	}
	return chain
}

// top returns the highest local issuer above an issuer, which may be itself.
func (reg *Registry) top(i *issuer) *issuer {
	for !i.root() {
		up, err := reg.issuer(i.parent)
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
	i, err := reg.issuer(name)
	if err != nil {
		return nil, nil
	}
	root = reg.top(i).rootCertificate()
	for err == nil {
		names = slices.Insert(names, 0, i.name)
		if i.root() {
			break
		}
		i, err = reg.issuer(i.parent)
	}
	return names, root
}
