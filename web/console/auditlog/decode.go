package auditlog

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ops/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// decodeField decodes one field of a leaf for users. A tag without a case here is shown according to its shape.
func decodeField(v *kit.View, n names, l audit.Leaf, t audit.Tag, value []byte) kit.Fact {
	f := kit.Fact{Label: tagName(v, t)}
	if l.Stated(t) {
		f.Label = v.Stated(v.Lang.Text("entry.file"))
	}
	if l.Op == audit.OpRefusals && t == audit.TagReason { // here the reason is in TagRefusal, and this says where it happened
		f.Label = v.Lang.Text("entry.refusedAt")
	}

	mono := func(s string) kit.Fact { f.Text, f.Mono = kit.Untrusted(s), true; return f }
	plain := func(s string) kit.Fact { f.Text = kit.Untrusted(s); return f }
	switch t {
	case audit.TagProposalHash, audit.TagGrant:
		if f.To = n.requestFact(v, l).To; f.To != "" && t == audit.TagProposalHash {
			return n.requestFact(v, l)
		}
	case audit.TagProposal:
		if p, err := quorum.DecodeProposal(value); err == nil {
			return plain(strings.Join(p.Acts, "; "))
		}
	case audit.TagOfficer:
		return plain(n.officer(l))
	case audit.TagRequester:
		return plain(string(v.Requester(string(value))))
	case audit.TagVotes:
		return plain(n.approvers(l))
	case audit.TagDecision:
		return plain(v.Label("decision.", strconv.FormatUint(bigEndian(value), 10)))
	case audit.TagVote, audit.TagWarrant, audit.TagAttestation, audit.TagPredecessor: // the raw bytes are further down the page
		return plain(v.Lang.Text("octets", kit.Thousands(uint64(len(value)))))
	case audit.TagBlocked:
		f.To = urls.Certificates.OfKey(hex.EncodeToString(value))
	case audit.TagState, audit.TagOutcome:
		if v.Lang.Has("became." + string(value)) {
			return plain(v.Lang.Text("became." + string(value)))
		}
	case audit.TagKey, audit.TagIssuer:
		if h, ok := l.Hash(t); ok && n.keys[h] != "" {
			f.To = urls.Keys.Show(n.keys[h])
			return plain(n.keys[h])
		}
	case audit.TagSerial:
		if s := hex.EncodeToString(value); urls.IsSerial(s) {
			f.To = urls.Certificates.Show(s)
			return mono(s)
		}
	case audit.TagSSHSerial:
		f.To = urls.SSH.Show(string(value))
		return mono(string(value))
	case audit.TagSSHKeyID, audit.TagSSHKey:
		f.To = urls.SSH.Search(string(value))
		return mono(string(value))
	case audit.TagSSHCAs:
		return plain(listText(value, func(spki []byte) string {
			h := kit.SPKIHash(spki)
			return cmp.Or(n.keys[h], "SHA-256 "+hex.EncodeToString(h[:]))
		}))
	case audit.TagMode:
		if m, _ := l.Uint(t); m == audit.ModeDev {
			return plain(v.Lang.Text("mode.dev"))
		}
		return plain(v.Lang.Text("mode.prod"))
	case audit.TagPurpose:
		p, _ := l.Uint(t)
		return plain(v.Label("purpose.", audit.Purpose(p).String()))
	case audit.TagTBSLength:
		size, _ := l.Uint(t)
		return plain(v.Lang.Text("octets", kit.Thousands(size)))
	case audit.TagThisUpdate, audit.TagRevokedAt, audit.TagSince, audit.TagExpires, audit.TagNotAfter, audit.TagCompromised,
		audit.TagListedUntil:
		if s, ok := l.Uint(t); ok && s < 1<<40 {
			return plain(v.Timestamp(time.Unix(int64(s), 0)).String())
		}
	case audit.TagReason:
		if v.Lang.Has("reason." + string(value)) {
			return plain(v.Lang.Text("reason." + string(value)))
		}
	case audit.TagCheckpoint:
		return plain(string(value))
	case audit.TagAlgorithm:
		return plain(auditlog.AlgorithmName(value))
	case audit.TagSPKI:
		h := kit.SPKIHash(value)
		f.To = urls.Certificates.OfKey(hex.EncodeToString(h[:]))
		return mono("SHA-256 " + hex.EncodeToString(h[:]))
	case audit.TagCheckpointKeys:
		return mono(listText(value, func(b []byte) string { h := kit.SPKIHash(b); return "SHA-256 " + hex.EncodeToString(h[:]) }))
	case audit.TagAttempts:
		return plain(AttemptsText(value))
	case audit.TagCounts:
		return plain(groupsText(value, 4, func(g [][]byte) string {
			return v.Lang.Text("counts", g[0], kit.Thousands(bigEndian(g[1])), kit.Thousands(bigEndian(g[2])))
		}))
	}

	switch shown := (audit.Field{Tag: t, Value: value}).Show().(type) {
	case uint64:
		return plain(kit.Thousands(shown))
	case []string:
		return plain(strings.Join(shown, ", "))
	case string:
		if shown != hex.EncodeToString(value) {
			return plain(shown)
		}
	}

	return mono(hex.EncodeToString(value))
}

func tagName(v *kit.View, t audit.Tag) string {
	key := "tag." + strconv.Itoa(int(t))
	if v.Lang.Has(key) {
		return v.Lang.Text(key)
	}
	return v.Lang.Text("tag.unknown", int(t))
}

// listText writes a list of items with commas, or the raw hex if it is none.
func listText(value []byte, item func([]byte) string) string {
	items, err := audit.ParseList(value)
	if err != nil {
		return hex.EncodeToString(value)
	}
	out := make([]string, len(items))
	for i, it := range items {
		out[i] = item(it)
	}
	return strings.Join(out, ", ")
}

// groupsText writes a list whose items come in groups of n, the first of which is a text.
func groupsText(value []byte, n int, group func([][]byte) string) string {
	items, err := audit.ParseList(value)
	if err != nil || len(items)%n != 0 {
		return hex.EncodeToString(value)
	}

	var out []string
	for i := 0; i < len(items); i += n {
		if !utf8.Valid(items[i]) {
			return hex.EncodeToString(value)
		}
		out = append(out, group(items[i:i+n]))
	}

	return strings.Join(out, ", ")
}

func bigEndian(b []byte) uint64 {
	if len(b) > 8 {
		return 0
	}
	var full [8]byte
	copy(full[8-len(b):], b)
	return binary.BigEndian.Uint64(full[:])
}

// AttemptsText says which HSMs a closing entry names as signers; attempts is its field audit.TagAttempts.
func AttemptsText(attempts []byte) string {
	return groupsText(attempts, 2, func(g [][]byte) string {
		if n := bigEndian(g[1]); n != 1 {
			return fmt.Sprintf("%s (%d)", g[0], n)
		}
		return string(g[0])
	})
}
