package evidence

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// certificates lists the X.509 certificates that were issued in the period, and all that were revoked in it.
type certificates struct {
	list        *table
	byProfile   *table
	revocations *table

	keys         *keys
	personalData bool
	counts       map[issuance]uint64
	revoked      uint64
}

// issuance is a key and a profile.
type issuance struct{ key, profile string }

func newCertificates(open opener, keys *keys, personalData bool) *certificates {
	columns := []string{"Entry", "Time (UTC)", "CA's key", "Serial number", "Profile", "Requester", "Not before (UTC)", "Not after (UTC)",
		"Is a CA", "DNS names"}
	if personalData {
		columns = append(columns, "Subject", "Other names")
	}

	return &certificates{
		list:      open("certificates", columns...),
		byProfile: open("certificates-by-profile", "CA's key", "Profile", "Certificates"),
		revocations: open("revocations",
			"Entry", "Time (UTC)", "Event", "CA's key", "Certificate", "Reason", "Compromised since (UTC)", "Requester"),
		keys:         keys,
		personalData: personalData,
		counts:       map[issuance]uint64{},
	}
}

// issued lists the certificate of a done entry.
func (cs *certificates) issued(e check.Entry, u use) error {
	c, err := check.Describe(e.Certificate)
	if err != nil {
		return fmt.Errorf("the certificate of entry %d: %w", e.Index, err)
	}

	isCA := "no"
	if c.CA {
		isCA = "yes"
	}

	var subject string
	if cs.personalData {
		subject = c.Subject()
	}

	cs.counts[issuance{u.key.name, u.profile}]++
	cs.list.add(number(e.Index), timeText(timeOf(e.Leaf)), u.key.name, u.serial, u.profile, u.requester, timeText(c.NotBefore),
		timeText(c.NotAfter), isCA, list(c.DNSNames), subject, list(c.OtherNames))
	return nil
}

// orphaned lists a certificate that may have been signed before a crash. CRLs have it without an entry of its own (promise P3).
func (cs *certificates) orphaned(e check.Entry, u use) {
	cs.revoked++
	cs.revocations.add(number(e.Index), timeText(timeOf(e.Leaf)), "revoked", u.key.name, u.serial, "it is not known whether it was signed",
		"", "the server")
}

// event lists a revocation, or the end of a hold.
func (cs *certificates) event(e check.Entry) {
	l := e.Leaf
	issuer, _ := l.Hash(leaf.TagIssuer)
	key := cs.keys.nameOf(issuer)
	certificate := hex.EncodeToString(l.Get(leaf.TagSerial))

	var event string
	switch l.Op {
	case leaf.OpRevoke:
		event = "revoked"
		cs.revoked++
	case leaf.OpRelease:
		event = "hold released"
	case leaf.OpSSHRevoke:
		event = "revoked (SSH)"
		key = cs.sshKeys(l)
		certificate = labelled("serial", l.Text(leaf.TagSSHSerial), "key ID", l.Text(leaf.TagSSHKeyID), "key", l.Text(leaf.TagSSHKey))
		cs.revoked++
	default:
		return
	}

	cs.revocations.add(number(e.Index), timeText(timeOf(l)), event, key, certificate, l.Text(leaf.TagReason),
		timeField(l, leaf.TagCompromised), l.Text(leaf.TagRequester))
}

// sshKeys names the SSH CAs for which a revocation holds.
func (cs *certificates) sshKeys(l *leaf.Leaf) string {
	publicKeys, _ := leaf.List(l.Get(leaf.TagSSHCAs)) // A list that cannot be read names no keys.
	var names []string
	for _, spki := range publicKeys {
		names = append(names, cs.keys.nameOf(leaf.Sum(spki)))
	}
	return cmp.Or(list(names), "all")
}

func (cs *certificates) finish() {
	inOrder := func(a, b issuance) int { return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.profile, b.profile)) }
	for _, i := range slices.SortedFunc(maps.Keys(cs.counts), inOrder) {
		cs.byProfile.add(i.key, i.profile, number(cs.counts[i]))
	}
}
