package health

import (
	"slices"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// lostKeyRemedy returns the next step after the loss of a key.
func (e *evaluation) lostKeyRemedy(k *hsmstore.KeyInfo) phrase.Phrase {
	if at := slices.IndexFunc(e.Issuers, func(i Issuer) bool { return i.Key == k.Name }); at >= 0 {
		return e.lostIssuerRemedy(&e.Issuers[at])
	}
	if k.Purpose == audit.PurposeEncryption {
		return phrase.Of("Data encrypted with this key cannot be decrypted. Record that the key is gone: %s",
			"chancery key destroy "+k.Name)
	}
	return phrase.Of("Replace it with a new key, then record that this key is gone: %s", "chancery key destroy "+k.Name)
}

// lostIssuerRemedy returns the next step for an issuer whose key is lost. CAs are replaced from the top down.
func (e *evaluation) lostIssuerRemedy(i *Issuer) phrase.Phrase {
	if e.AwaitOfflineHSM[i.Key] {
		return phrase.Of("Add a new offline HSM, which takes the key over from its backup: %s", "chancery hsm add NAME")
	}

	for _, up := range e.chainOf(i) {
		if up.Lost && up.Successor == "" {
			i = up
		}
	}

	if below := e.openBelow(i); below != nil && i.Successor != "" {
		i = below
	}

	rotate := "chancery ca rotate " + i.Name
	parent := e.issuerByName[i.Parent]
	switch {
	case i.External:
		return phrase.Of("Repeat this command until the rotation is complete: %s", rotate+" --compromised")
	case parent == i && i.Successor != "":
		return phrase.Of("Replace it with another CA, and close this CA: %s", "chancery ceremony run FILE; chancery apply -f DIR")
	case parent == i:
		return phrase.Literal(rotate)
	case parent != nil && parent.Lost && parent.Parent == parent.Name && !parent.External:
		return phrase.Of("Have every client trust the root %s. Then repeat this command until the rotation is complete: %s",
			parent.Successor, rotate+" --compromised")
	}

	return phrase.Of("Repeat this command until the rotation is complete: %s", rotate+" --compromised")
}

// openBelow returns the highest open issuer below one, or nil.
func (e *evaluation) openBelow(i *Issuer) (highest *Issuer) {
	for n := range e.Issuers {
		below := &e.Issuers[n]
		chain := e.chainOf(below)
		if e.open(below) && slices.Contains(chain[1:], i) && (highest == nil || len(chain) < len(e.chainOf(highest))) {
			highest = below
		}
	}
	return highest
}

// abandoned reports whether all has been done for an issuer whose key is lost: it and those below it are replaced, and no CA here
// can revoke it.
func (e *evaluation) abandoned(i *Issuer) bool {
	parent := e.issuerByName[i.Parent]
	if !i.Lost || parent == nil || !parent.Lost {
		return false
	}
	return (i.Closed || parent == i && i.Successor != "") && e.openBelow(i) == nil
}
