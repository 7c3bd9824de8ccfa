package keys

import (
	"cmp"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/web/console/kit"
)

// kind is a purpose with the algorithms that the form offers for it. The first is the default.
type kind struct {
	purpose    audit.Purpose
	algorithms []string
}

var (
	usual  = []string{"P-256", "P-384", "RSA-3072", "RSA-4096"}
	forSSH = slices.Concat(usual, []string{"P-521", keyalg.Ed25519})
)

var kinds = []kind{
	{audit.PurposeSealing, []string{keyalg.HMAC256}},
	{audit.PurposeCode, usual},
	{audit.PurposeDocument, usual},
	{audit.PurposeOpenPGP, usual},
	{audit.PurposeDigest, slices.Concat(usual, []string{"P-521", "RSA-2048", "RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", "Ed25519"})},
	{audit.PurposeDecrypt, []string{"RSA-OAEP-3072", "RSA-OAEP-2048", "RSA-OAEP-4096"}},
	{audit.PurposeEnvelope, []string{"RSA-OAEP-2048", "RSA-OAEP-3072", "RSA-OAEP-4096"}}, // not every device takes more than 2048 bits
	{audit.PurposeSSHUser, forSSH},
	{audit.PurposeSSHHost, forSSH},
	{audit.PurposeTimestamp, usual},
	{audit.PurposeOCSP, usual},
	{audit.PurposeSecret, []string{keyalg.HMAC256, keyalg.AES256}},
}

// PostQuantum lists the ML-DSA algorithms that serve a purpose, and that some HSM has which would get a new key for it.
func PostQuantum(members []hsmstore.MemberStatus, purpose audit.Purpose) (out []string) {
	for _, name := range keyalg.MLDSA {
		has := func(m hsmstore.MemberStatus) bool {
			return m.Role != hsmstore.RoleOffline && m.Role.MayHold(purpose) && m.Profile.Has(name)
		}
		if keyalg.CheckPurpose(name, purpose.String()) == nil && slices.ContainsFunc(members, has) {
			out = append(out, name)
		}
	}
	return out
}

// kindOf returns the kind of a purpose, or else the first.
func kindOf(purpose string) kind {
	return kinds[max(0, slices.IndexFunc(kinds, func(k kind) bool { return k.purpose.String() == purpose }))]
}

// newKeyData is the page that drafts a request for a key.
type newKeyData struct {
	Purposes   []kit.Choice
	Default    string // algorithm
	Algorithms []kit.Choice
}

// newKeyPage is GET /console/keys/new. When the purpose changes, script asks for the list of algorithms.
func (pg *Pages) newKeyPage(w http.ResponseWriter, r *kit.Request) error {
	v, block := r.View("keys", "newkey.title", nil), ""
	if r.Partial {
		block = "algorithms"
	}
	v.Data = pg.newKeyForm(v, kindOf(r.URL.Query().Get("purpose")))
	return Bundle.ShowBlock(w, http.StatusOK, "newkey", block, v)
}

func (pg *Pages) newKeyForm(v *kit.View, chosen kind) newKeyData {
	others := slices.Concat(chosen.algorithms[1:], PostQuantum(pg.Cluster.Members(), chosen.purpose))
	d := newKeyData{Default: chosen.algorithms[0], Algorithms: kit.Choices(others, v.Sent("algorithm"))}
	for _, k := range kinds {
		name := k.purpose.String()
		d.Purposes = append(d.Purposes, kit.Choice{Value: name, Text: v.Label("purpose.", name), Chosen: k.purpose == chosen.purpose})
	}
	return d
}

// newName reads the name of a new key from a form, and rejects the field if no key can get it.
func (pg *Pages) newName(v *kit.View) string {
	name := strings.TrimSpace(v.Sent("name"))
	switch {
	case hsmconfig.CheckName("", name) != nil:
		v.Reject("name", v.Lang.Text("newkey.badName"))
	case slices.Contains([]string{"new", "live", "adopt", "import"}, name): // its page would be another one
		v.Reject("name", v.Lang.Text("newkey.reserved"))
	case slices.ContainsFunc(pg.Cluster.Keys(), func(k hsmstore.KeyInfo) bool { return k.Name == name && k.State != hsmstore.KeyUnproved }):
		v.Reject("name", v.Lang.Text("newkey.taken", name))
	}
	return name
}

// newKey is POST /console/keys/new: it drafts the request.
func (pg *Pages) newKey(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("keys", "newkey.title", nil)
	chosen := kindOf(v.Sent("purpose"))
	p := admin.KeyParameters{Name: pg.newName(v), Purpose: v.Sent("purpose"), Algorithm: cmp.Or(v.Sent("algorithm"), chosen.algorithms[0])}
	if v.FieldError("name") == nil {
		if err := pg.draftKey(w, r, p); err == nil || !v.RejectFor("algorithm", err) {
			return err
		}
	}
	v.Data = pg.newKeyForm(v, chosen)
	return Bundle.Show(w, http.StatusUnprocessableEntity, "newkey", v)
}

func (pg *Pages) draftKey(w http.ResponseWriter, r *kit.Request, p admin.KeyParameters) error {
	j, err := json.Marshal(p, json.Deterministic(true))
	if err != nil {
		return kit.InvalidRequest(err)
	}
	parameters, err := admin.CanonicalParameters(j)
	if err != nil {
		return kit.InvalidRequest(err)
	}
	return pg.Drafts.ShowEncoded(w, r, "keys", admin.GenerateKey,
		[]string{admin.GenerateKeyAct(p.Name, p.Purpose, p.Algorithm, nil)}, parameters)
}
