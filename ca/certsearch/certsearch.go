// Package certsearch reads what a person types or pastes to find certificates. [Parse] turns it into terms, which packages ca and
// dbstore evaluate.
package certsearch

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/internal/serial"
	"chancery/internal/textfile"
)

// Key is the field that a search term matches.
type Key string

// The keys. A term without one matches a substring of a name.
const (
	ByName    Key = ""        // a subject alternative name or the common name contains Text
	ByCN      Key = "cn"      // the common name contains it
	BySAN     Key = "san"     // a subject alternative name contains it
	BySerial  Key = "serial"  // equal to Octets, or with that prefix
	ByIssuer  Key = "issuer"  // name of the issuer
	ByState   Key = "state"   // one of States
	ByExpiry  Key = "expires" // in [From, Until)
	ByAccount Key = "acct"    // the requester, with or without its kind
	ByProfile Key = "profile"
	ByKey     Key = "key"   // SHA-256 of the SPKI
	ByOwner   Key = "owner" // as noted by users, in any case
)

// Keys lists the keys that can be written before a colon.
var Keys = []Key{ByCN, BySAN, BySerial, ByIssuer, ByState, ByExpiry, ByAccount, ByProfile, ByKey, ByOwner}

// State is the status of a certificate at a given time.
type State string

// The states. A certificate can have several: an overdue certificate is also good.
const (
	Good     State = "good"
	Revoked  State = "revoked"
	Held     State = "held" // temporarily revoked (RFC 5280 §5.3.1, certificateHold)
	Expired  State = "expired"
	Expiring State = "expiring" // past two thirds of its lifetime, and two weeks at most are left
	// past two thirds of its lifetime, and no later certificate has its names and profile; never a certificate of another CA
	Overdue State = "overdue"
	Lapsed  State = "lapsed" // expired while overdue; searches leave it out once it has been dismissed
)

// States lists all states.
var States = []State{Good, Revoked, Held, Expired, Expiring, Overdue, Lapsed}

// Term is one condition on certificates.
type Term struct {
	Not    bool // negates the term
	Key    Key
	Text   string // lower case for names
	ASCII  string // of a part of a name: Text as A-labels (RFC 5891 §4.4)
	Octets []byte // of a serial or of a key's hash
	Prefix bool   // Octets are only a prefix

	Decimal []byte   // of a serial: what the same digits mean if they are decimal; nil: they are not
	AnyOf   [][]byte // of a list of serials, in place of Octets
	From    time.Time
	Until   time.Time // zero: no limit
}

// Error says which word of a search cannot be understood, and what is allowed.
type Error struct {
	Fault   string // one of the keys of searchFaults
	Word    string // as it was written, shortened
	Allowed string // what could be written instead, where that depends on the CA, like the names of its issuers
}

// searchFaults are the possible errors; each has an example.
var searchFaults = map[string]string{
	"key": "there is no search key %s; allowed: cn, san, serial, issuer, state, expires, acct, profile, key, owner; " +
		"put text that contains : or = in quotes",
	"subject": "%s is part of a subject, of which only the common name can be searched; use e.g. cn:\"Jane Doe\"",
	"empty":   "%s has nothing to search for; use e.g. san:www.example.org",
	"quote":   "the quote in %s is not closed; use e.g. cn:\"Jane Doe\"",
	"serial": "%s is not a serial; write its hex digits, with or without colons, e.g. serial:4f:2a:9c, or a prefix followed by *: " +
		"serial:4f2a*",
	"state":   "%s is not a state; allowed: good, revoked, held, expired, expiring, overdue, lapsed; e.g. state:overdue",
	"expires": "%s is not a time; use e.g. expires:<30d, expires:2027-01, expires:>=2027-01-15 or expires:2027-01-01..2027-02-01",
	"keyhash": "%s is not a key; write the SHA-256 of its SPKI in hex, e.g. key:9f86d081…, or paste the key or its request as PEM",
	"issuer":  "there is no issuer %s",
	"pem":     "this PEM cannot be read; paste one whole certificate, certificate request or public key",
	"secret":  "this is a private key: treat it as compromised, and search with the certificate or the public key",
	"long":    "the search is too long; at most 12 words, or one PEM",
	"text":    "%s contains characters that cannot occur in a name",
}

// Faults returns the faults that an [Error] can have, for translators.
func Faults() iter.Seq[string] { return maps.Keys(searchFaults) }

func (e *Error) Error() string {
	s := strings.Replace(searchFaults[e.Fault], "%s", plaintext.Quote(e.Word), 1)
	if e.Allowed != "" {
		s += "; allowed: " + e.Allowed
	}
	return s
}

func unsearchable(fault, word string) error {
	return &Error{Fault: fault, Word: refusal.Clip(word)}
}

// The limits of a search. A certificate with an RSA-4096 key is about 2,500 bytes in PEM.
const (
	MaxLength  = 8 << 10
	maxTerms   = 12
	maxSerials = 100
)

// Parse reads what a person types to find certificates. Words are substrings of names; key:value or key=value searches
// another field; a leading minus means "not"; quotes group words; all terms must match. A pasted PEM, or a serial in any usual
// form, finds what it belongs to. The error is a [*Error].
func Parse(text string, now time.Time) ([]Term, error) {
	if len(text) > MaxLength {
		return nil, unsearchable("long", "")
	}
	if strings.Contains(text, "-----BEGIN ") {
		return searchFile(text)
	}

	// A certificate or request in base64 without its PEM lines begins with MI. If it is not one, it is read as words.
	if strings.HasPrefix(strings.TrimSpace(text), "MI") && len(text) > 100 {
		if found, err := searchFile(text); err == nil {
			return found, nil
		}
	}

	if s, ok := pastedSerial(text); ok {
		return []Term{{Key: BySerial, Octets: s.Octets, Decimal: s.Decimal}}, nil
	}

	words, err := splitSearch(text)
	if err != nil {
		return nil, err
	}
	if len(words) > maxTerms {
		return nil, unsearchable("long", "")
	}

	var out []Term
	for _, w := range words {
		t, err := w.term(now)
		if err != nil {
			return nil, err
		}
		out = append(out, t)
	}

	return out, nil
}

// searchWord is a word as it was typed.
type searchWord struct {
	typed  string // with its minus, key and quotes, for messages
	not    bool
	key    string
	value  string
	quoted bool
}

// spaces separate words. The last is the ideographic space, which Japanese keyboards write.
const spaces = " \t\r\n\u3000"

// splitSearch splits a search at spaces outside quotes.
func splitSearch(text string) (out []searchWord, err error) {
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		var value strings.Builder
		w := searchWord{}
		keyEnd := -1 // the index in value of the first : or = that comes before any quote
		inQuotes := false
		end := len(text)
		for i, r := range text {
			if r == '"' {
				inQuotes = !inQuotes
				w.quoted = true
				continue
			}
			if !inQuotes && strings.ContainsRune(spaces, r) {
				end = i
				break
			}

			isSeparator := r == ':' || r == '='
			mayEndKey := keyEnd < 0 && !w.quoted
			if isSeparator && mayEndKey {
				keyEnd = value.Len()
			}
			value.WriteRune(r)
		}

		w.typed = text[:end]
		text = strings.TrimLeft(text[end:], spaces)
		if inQuotes {
			return nil, unsearchable("quote", w.typed)
		}

		// A minus inside quotes is part of the text.
		w.value = value.String()
		if rest, ok := strings.CutPrefix(w.value, "-"); ok && !strings.HasPrefix(w.typed, `"`) {
			w.value = rest
			w.not = true
			keyEnd = max(keyEnd-1, -1)
		}

		// An IPv6 address like fd::1 only looks like a key and a value.
		hasKey := keyEnd > 0 && isKey(w.value[:keyEnd])
		if hasKey && !isAddress(w.value) {
			w.key = strings.ToLower(w.value[:keyEnd])
			w.value = w.value[keyEnd+1:]
		}
		out = append(out, w)
	}

	return out, nil
}

// isKey reports whether the text before : or = is meant as a key: letters only.
func isKey(s string) bool {
	return strings.TrimLeft(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

var (
	quotedText = regexp.MustCompile(`"[^"]*"`)
	attribute  = regexp.MustCompile(`(^-?|[,/+])([A-Za-z]+)=`)
)

// inSubject reports whether a word has, outside quotes, an attribute of a subject other than a leading CN.
func inSubject(word string) bool {
	for _, m := range attribute.FindAllStringSubmatch(quotedText.ReplaceAllString(word, "_"), -1) {
		leadingKey := strings.Trim(m[1], "-") == "" && slices.Contains(Keys, Key(strings.ToLower(m[2])))
		if _, err := dn.TypeNamed(m[2]); err == nil && !leadingKey {
			return true
		}
	}
	return word == "=" // CN = Jane, as OpenSSL prints it
}

func isAddress(s string) bool { _, err := netip.ParseAddr(s); return err == nil }

// term converts a word to a condition.
func (w searchWord) term(now time.Time) (t Term, err error) {
	t = Term{Not: w.not, Key: Key(w.key), Text: w.value}
	bad := func(fault string) (Term, error) { return t, unsearchable(fault, w.typed) }

	// A name may be written with its kind, as for a request: dns:www.example.
	if slices.Contains(san.Kinds, san.Kind(w.key)) {
		t.Key = BySAN
	}

	// A pasted subject gets its own message, because only its common name can be searched.
	if !slices.Contains([]Key{BySAN, ByAccount, ByOwner}, t.Key) && inSubject(w.typed) {
		return bad("subject")
	}
	if t.Key != ByName && !slices.Contains(Keys, t.Key) {
		return bad("key")
	}
	if w.value == "" {
		return bad("empty")
	}

	// No name has a control character or invalid UTF-8, and PostgreSQL would fail on a NUL.
	unprintable := func(r rune) bool {
		control := r < ' ' || r == 0x7f
		return control || r == utf8.RuneError
	}
	if strings.ContainsFunc(w.value, unprintable) {
		return bad("text")
	}

	switch t.Key {
	case ByName, ByCN, BySAN:
		// A bare word that looks like a serial is taken for one. Quotes make it a part of a name.
		bare := t.Key == ByName && !w.quoted
		if s, ok := pastedSerial(w.value); ok && bare {
			return Term{Not: w.not, Key: BySerial, Octets: s.Octets, Decimal: s.Decimal}, nil
		}
		t.Text = strings.ToLower(w.value)
		t.ASCII = asciiName(t.Text)

	case BySerial:
		t.Text = ""
		if strings.Contains(w.value, ",") {
			for one := range strings.SplitSeq(w.value, ",") {
				n, err := serial.Parse(one)
				t.AnyOf = append(t.AnyOf, n.Octets)
				if err != nil {
					return bad("serial")
				}
				if len(t.AnyOf) > maxSerials {
					return bad("serial")
				}
			}
			break
		}

		if octets, ok := serialPrefix(w.value); ok {
			t.Octets = octets
			t.Prefix = true
			break
		}

		n, err := serial.Parse(w.value)
		if err != nil {
			return bad("serial")
		}
		t.Octets, t.Decimal = n.Octets, n.Decimal

	case ByState:
		t.Text = strings.ToLower(w.value)
		if t.Text == "valid" { // as lists call it
			t.Text = string(Good)
		}
		if !slices.Contains(States, State(t.Text)) {
			return bad("state")
		}

	case ByExpiry:
		t.Text = ""
		if t.From, t.Until, err = parseExpiryRange(w.value, now); err != nil {
			return bad("expires")
		}

	case ByKey:
		t.Text = ""
		t.Octets, err = hex.DecodeString(strings.ReplaceAll(strings.ToLower(w.value), ":", ""))
		isHash := err == nil && len(t.Octets) == sha256.Size
		if !isHash {
			return bad("keyhash")
		}
	}

	return t, nil
}

var lookup = idna.New(idna.MapForLookup(), idna.Transitional(false))

// asciiName writes a part of a name as certificates carry it; text that cannot be converted is unchanged.
func asciiName(s string) string {
	if san.IsASCII(s) {
		return s
	}
	if a, err := lookup.ToASCII(s); err == nil {
		return a
	}
	return s
}

var hexGroups = regexp.MustCompile(`^(?:0x)?[0-9a-f]+(?:[:\- ][0-9a-f]+)*$`)

// pastedSerial recognizes a serial without the serial: key, as openssl and browsers write it.
func pastedSerial(text string) (serial.Number, bool) {
	s, labelled := serial.Unlabel(text)
	if !labelled && !looksLikeSerial(s) {
		return serial.Number{}, false
	}
	n, err := serial.Parse(s)
	return n, err == nil
}

// looksLikeSerial reports whether a text is more likely a serial than a part of a name: hex digits for eight bytes or more, or for four
// if a separator follows each byte.
func looksLikeSerial(s string) bool {
	if !hexGroups.MatchString(s) || isAddress(s) {
		return false
	}

	digits := len(strings.NewReplacer(":", "", " ", "", "-", "", "0x", "").Replace(s))
	inPairs := digits%2 == 0 && len(s) == digits/2*3-1
	if inPairs {
		return digits >= 8
	}
	return digits >= 16
}

// serialPrefix reads the beginning of a serial before a star or an ellipsis.
func serialPrefix(s string) (octets []byte, ok bool) {
	s = strings.ToLower(s)
	for _, end := range []string{"*", "…", "..."} {
		if rest, cut := strings.CutSuffix(s, end); cut {
			s = rest
			ok = true
		}
	}
	if !ok || !hexGroups.MatchString(s) {
		return nil, false
	}

	s = strings.NewReplacer(":", "", " ", "", "-", "", "0x", "").Replace(s)
	b, err := hex.DecodeString(s[:len(s)&^1]) // an odd last digit is dropped, which widens the match
	b = bytes.TrimLeft(b, "\x00")
	validLength := len(b) > 0 && len(b) <= serial.MaxOctets
	return b, err == nil && validLength
}

// parseExpiryRange parses an expiry range: [from, until).
func parseExpiryRange(s string, now time.Time) (from, until time.Time, err error) {
	if a, b, ok := strings.Cut(s, ".."); ok {
		if from, _, err = parsePeriod(a, now); err == nil {
			_, until, err = parsePeriod(b, now)
		}
		if err == nil && !from.Before(until) {
			err = fmt.Errorf("%s ends before it begins", s)
		}
		return from, until, err
	}

	rest := strings.TrimLeft(s, "<>=")
	begin, end, err := parsePeriod(rest, now)
	if err != nil {
		return from, until, err
	}

	// A year, a month or a day is a period. A time from now, like 30d, is one instant.
	relative := begin.Equal(end)
	switch s[:len(s)-len(rest)] {
	case "<", "<=":
		if relative {
			return now, end, nil // "within 30 days" excludes expired certificates
		}
		if strings.HasPrefix(s, "<=") {
			return time.Time{}, end, nil
		}
		return time.Time{}, begin, nil
	case ">":
		return end, time.Time{}, nil
	case ">=":
		return begin, time.Time{}, nil
	case "":
		if relative { // 30d: within that time, too
			return now, end, nil
		}
		return begin, end, nil
	}

	return from, until, fmt.Errorf("%s does not begin with one of < <= > >=", s)
}

// maxHours is how far from now one can search: a hundred years.
const maxHours = 100 * 365 * 24

// parsePeriod reads a year, a month or a day, and returns its beginning and end. For a time from now (30d, 8w, 12h) both are the
// same.
func parsePeriod(s string, now time.Time) (begin, end time.Time, err error) {
	for layout, next := range map[string][3]int{"2006": {1, 0, 0}, "2006-01": {0, 1, 0}, "2006-01-02": {0, 0, 1}} {
		if len(s) == len(layout) {
			if t, err := time.Parse(layout, s); err == nil {
				return t, t.AddDate(next[0], next[1], next[2]), nil
			}
		}
	}

	unit := map[string]time.Duration{"h": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour}
	if len(s) > 1 {
		n, err := strconv.ParseUint(s[:len(s)-1], 10, 31)
		u, knownUnit := unit[s[len(s)-1:]]
		wellFormed := knownUnit && err == nil
		if wellFormed && n*uint64(u/time.Hour) <= maxHours {
			t := now.Add(time.Duration(n) * u)
			return t, t, nil
		}
	}

	return begin, end, fmt.Errorf("%q is not a time", refusal.Clip(s))
}

// searchFile finds what the text of a file belongs to: a certificate, request or public key in PEM, base64 alone, or PKCS #7.
// Browser input fields drop line breaks or turn them into spaces.
func searchFile(text string) ([]Term, error) {
	text = string(textfile.PlainSpaces([]byte(text)))
	if strings.Contains(text, "PRIVATE KEY-----") {
		return nil, unsearchable("secret", "")
	}

	all, err := certfile.Objects([]byte(text))
	if err != nil {
		return nil, unsearchable("pem", "")
	}

	for _, one := range all {
		spki := spkiIn(one)
		if spki == nil {
			continue
		}

		// A request or a public key finds all certificates of that key. A certificate finds itself, by its key and its serial.
		h := sha256.Sum256(spki)
		found := []Term{{Key: ByKey, Octets: h[:]}}
		if c, err := certfile.Parse(one.Bytes); err == nil && c.SerialNumber.Sign() > 0 {
			found = append([]Term{{Key: BySerial, Octets: c.SerialNumber.Bytes()}}, found...)
		}

		return found, nil
	}

	return nil, unsearchable("pem", "")
}

// requesterKinds are the prefixes of requester names, see ca.Request.
var requesterKinds = []string{"acme:", "api:", "officer:", "machine:", "oidc:", "login:", "server:", "est:", "scep:"}

// Requesters returns the requesters that a term of [ByAccount] can mean: its text as it is, and with each kind before it.
func (t *Term) Requesters() []string {
	out := []string{t.Text}
	for _, k := range requesterKinds {
		if !strings.HasPrefix(t.Text, k) {
			out = append(out, k+t.Text)
		}
	}
	return out
}
