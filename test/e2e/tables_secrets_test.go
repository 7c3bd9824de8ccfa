package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/fake/idp"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/site"
)

// noteSecret remembers a secret, and the bytes that it spells.
func (c *exposedCA) noteSecret(what, secret string) {
	if secret == "" {
		return
	}

	c.secrets[secret] = what
	for _, decode := range []func(string) ([]byte, error){
		hex.DecodeString, base64.RawURLEncoding.DecodeString, base64.StdEncoding.DecodeString,
	} {
		if raw, err := decode(secret); err == nil {
			c.secrets[string(raw)] = what
		}
	}
}

// noteToken leaves out the prefix and the ID, which are public. The hash of a service account's token is a secret too, because its
// keys for cfssl and AWS follow from it. Other hashes only recognize a token.
func (c *exposedCA) noteToken(token string) {
	key, err := admin.MACKey(token)
	if err != nil {
		c.noteSecret("a token", token[min(len("chw_"), len(token)):])
		return
	}

	secret := strings.Split(token, "_")[2]
	c.noteSecret("an API token", secret)
	c.noteSecret("the hash of an API token", string(hashOfText(secret)))
	c.noteSecret("the hash of an API token", string(hashOfText(token)))
	c.noteSecret("a key for cfssl", string(key))
}

func hashOfText(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

func (c *exposedCA) noteSecretsOf(v *visit) {
	c.noteToken(v.token)
	c.noteSecret("a key for AWS", v.aws.Credentials.SecretAccessKey)
	for _, password := range v.passwords {
		c.noteSecret("the password of an invitation", password)
	}
	for _, binding := range v.externalKeys {
		c.noteSecret("an external account key", string(binding.Key))
	}

	if v.person == nil {
		return
	}
	c.noteSecret("the token of a session's forms", v.person.formToken)
	for _, cookie := range v.person.browser.Jar.Cookies(must1(url.Parse(c.front.URL("/console/")))) {
		c.noteSecret("the cookie "+cookie.Name, cookie.Value)
	}
}

// leaveSecretsOpen creates those that the entry points have always spent by the time of a dump.
func (c *exposedCA) leaveSecretsOpen() {
	var enrolment adminapi.Enrolment
	c.call("POST", "enrolments", adminapi.InviteRequest{Name: "newcomer", Roles: clientRoles}, &enrolment)
	_, secret, _ := strings.Cut(enrolment.Link, "#")
	c.noteSecret("an enrolment link", secret)

	token, code, err := c.newVisit(nil, c.desk).startLogin()
	c.check(err)
	c.noteToken(token)
	c.secrets[code] = "the code of a login"
	c.secrets[strings.ReplaceAll(code, "-", "")] = "the code of a login"
}

// noteServerSecrets reads the server's own keys as the server does.
func (c *exposedCA) noteServerSecrets() {
	c.noteToken(c.S.Token())
	c.noteSecret("the client secret of single sign-on", idp.Secret)
	c.secrets["user-pin"] = "the PIN of an HSM"
	c.secrets["PRIVATE KEY"] = "a private key"
	c.secrets[string(site.Plaintext)] = "a plaintext"

	secret := strings.TrimSpace(c.S.ReadFile(filepath.Join(c.Dir, "front", "intents.secret")))
	c.noteSecret("the database secret", secret)

	store := must1(tables.Open(c.t.Context(), c.Database))
	defer store.Close()
	c.check(store.Protect(c.t.Context(), dbstore.Protection{Secret: []byte(secret)}))
	for _, name := range []string{"nonce-key", "console-secret", "workload-secret"} {
		c.noteSecret("the server's "+name, string(must1(store.Setting(c.t.Context(), name))))
	}
}

// spellings returns how a secret looks within a longer value, such as JSON: raw, in hex, and in base64 at each of the three offsets.
func spellings(secret []byte) [][]byte {
	all := [][]byte{secret, fmt.Appendf(nil, "%x", secret), fmt.Appendf(nil, "%X", secret)}
	for offset := range 3 {
		rest := secret[offset:]
		groups := rest[:len(rest)/3*3]
		all = append(all, base64.StdEncoding.AppendEncode(nil, groups), base64.URLEncoding.AppendEncode(nil, groups))
	}
	return all
}

// secretsIn returns what the secrets are that some content has. It makes one pass, since there are thousands of spellings.
func secretsIn(content []byte, secrets map[string]string) (found []string) {
	type needle struct {
		spelling []byte
		what     string
	}
	byStart := make([][]needle, 1<<16)
	for secret, what := range secrets {
		for _, spelling := range spellings([]byte(secret)) {
			start := binary.BigEndian.Uint16(spelling)
			byStart[start] = append(byStart[start], needle{spelling, what})
		}
	}

	for ; len(content) >= 2; content = content[1:] {
		for _, n := range byStart[binary.BigEndian.Uint16(content)] {
			if bytes.HasPrefix(content, n.spelling) && !slices.Contains(found, n.what) {
				found = append(found, n.what)
			}
		}
	}
	return found
}

// copyFiles keeps SQLite's files, whose free pages and write-ahead log also hold what was deleted.
func (c *exposedCA) copyFiles() {
	if file, isSQLite := strings.CutPrefix(c.Database, "sqlite:"); isSQLite {
		c.files = slices.Concat(c.files, must1(os.ReadFile(file)), must1(os.ReadFile(file+"-wal")))
	}
}

// publicSettings begin the names of the settings that a dump may show. The key of SCEP is encrypted under a key in the HSM, and
// the first signing limits are in every auditor's evidence.
var publicSettings = []string{
	"admin-token", "ceilings-offered", "first-ceilings ", "genesis", "hsm-model ", "key-backup/", "public-url-", "scep-key/",
}

func (c *exposedCA) expectNoSecretInDumps() {
	c.noteServerSecrets()

	contents := map[string][]byte{"SQLite's files": c.files}
	for _, dump := range []rawdb.Dump{c.before, c.after} {
		for name, table := range dump {
			contents[name] = fmt.Appendf(contents[name], "%s", table.Rows)
		}
	}

	// As a control, the search must find a hash that is known to be there. No key follows from this one.
	if secretsIn(contents["setting"], map[string]string{string(hashOfText(c.S.Token())): "the control"}) == nil {
		c.t.Error("the search does not find the hash of the admin token")
	}

	for place, content := range contents {
		for _, what := range secretsIn(content, c.secrets) {
			c.t.Errorf("%s is in %s", what, place)
		}
	}

	// The search cannot know a key that a later version of the server makes for itself.
	for _, row := range c.after["setting"].Rows {
		name := fmt.Sprint(row[0])
		if !slices.ContainsFunc(publicSettings, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			c.t.Errorf("a dump shows the setting %s: end its name in -secret, or add it to publicSettings", name)
		}
	}
}
