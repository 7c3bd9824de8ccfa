package policies

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chancery/admin/workload"
	"chancery/ca"
	"chancery/ca/csr"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/jsondoc"
	"chancery/internal/refusal"
	"chancery/internal/yamlfile"
	"chancery/kms"
	"chancery/signing"
	"chancery/sshca"
	"chancery/web/console/kit"
)

// A form edits the common members of a policy in its JSON text. Members that it has no field for, and fields that the user did
// not change, stay exactly as they are.

// control is how a member is entered.
type control string

const (
	oneLine control = "text"
	number  control = "number"
	flag    control = "flag"
	lines   control = "lines" // a list of texts
	pairs   control = "pairs" // lists of texts by name, as lines of NAME=TEXT; NAME alone has an empty list
	ticks   control = "ticks" // a list from the options
	menu    control = "menu"  // one of the options
)

// member is a member of a policy. Its label is the text "field.KIND.PATH".
type member struct {
	Path    string // with dots
	Control control
	Values  string // the options, separated by spaces; or else an example
}

var forms = map[string][]member{
	ca.ProfilePolicy: {
		{"description", oneLine, ""},
		{"validity", oneLine, "90d"},
		{"keys", ticks, strings.Join(slices.Concat(csr.KeyTypes, []string{csr.Ed25519}, keyalg.MLDSA), " ")},
		{"names.kinds", ticks, "dns ip email uri upn sid"},
		{"names.wildcards", flag, ""},
		{"names.permit", lines, "dns:example.internal"},
		{"names.deny", lines, "ip:10.9.0.0/16"},
		{"names.entitled", lines, "machine:mdm/*"},
		{"subject.take", ticks, "CN O OU C ST L GN SN DC UID emailAddress"},
		{"key_usage", ticks, "digitalSignature keyEncipherment keyAgreement"},
		{"ext_key_usage", ticks, "serverAuth clientAuth emailProtection codeSigning smartcardLogon"},
		{"issuers", lines, "issuing"},
		{"requesters", lines, "acme:*"},
		{"fresh_key", flag, ""},
		{"approval", flag, ""},
	},
	provisionerPolicy: {
		{"profile", oneLine, "tls-server"},
		{"issuer", oneLine, "issuing"},
		{"names.permit", lines, "example.internal"},
		{"names.deny", lines, "admin.example.internal"},
		{"names.private_only", flag, ""},
		{"challenges", ticks, "http-01 dns-01 tls-alpn-01"},
		{"external_account_required", flag, ""},
		{"limits.orders_per_hour", number, "10000"},
		{"limits.failures_per_hour", number, "1000"},
	},
	signing.PolicyKind: {
		{"formats", ticks, strings.Join(signing.Formats(), " ")},
		{"hashes", ticks, "sha256 sha384 sha512"},
		{"requesters", lines, "machine:*"},
		{"hours.days", ticks, "mon tue wed thu fri sat sun"},
		{"hours.from", oneLine, "08:00"},
		{"hours.to", oneLine, "18:00"},
		{"per_hour", number, ""},
		{"total", number, ""},
		{"max_size", number, ""},
		{"stamp", menu, "always never"},
		{"approval", flag, ""},
	},
	kms.PolicyKind: {
		{"sealers", lines, "machine:app/*"},
		{"openers", lines, "machine:app/officer:ada"},
		{"context", pairs, "customer=eu-*"},
		{"per_hour", number, ""},
		{"oldest_version", number, ""},
		{"wait_days", number, "30"},
		{"vendor_backup", flag, ""},
		{"pkcs1", flag, ""},
		{"aliases", lines, "prod/Orders"},
		{"family.names", lines, "tenant-*"},
		{"family.creators", lines, "machine:terraform/*"},
		{"family.only", pairs, "machine:shop/*=tenant-shop-*"},
		{"family.max_keys", number, "10000"},
	},
	kms.StoreKind: {
		{"keys", lines, "orders"},
		{"machines", lines, "aws-1"},
		{"principals", lines, "arn:aws:iam::111122223333:*"},
		{"key_arns", lines, "arn:aws:kms:eu-west-1:111122223333:*"},
		{"via_services", lines, "s3.eu-west-1.amazonaws.com"},
	},
	ca.IssuerPolicy: {
		{"crl.validity", oneLine, "7d"},
		{"crl.shard_size", number, "10000"},
		{"crl.delta", flag, ""},
		{"ocsp.enabled", flag, ""},
		{"ocsp.key", oneLine, "ocsp-issuing"},
		{"ocsp.validity", oneLine, "1d"},
		{"ocsp.presign", flag, ""},
		{"closed", flag, ""},
	},
	ca.ServerPolicy: {{"issuer", oneLine, "issuing"}},
	// These are mostly roles, of any number and name, and are edited as text.
	workload.PolicyKind: {},
	mounts.PolicyKind:   {},
	devices.PolicyKind:  {},
	sshca.PolicyKind:    {},
}

// Name is the member's name in the form. Each tick box has its option after it.
func (m member) Name() string { return "f." + m.Path }

// formFields lists the names of all fields of all forms.
func formFields() (names []string) {
	for _, m := range slices.Concat(slices.Collect(maps.Values(forms))...) {
		if m.Control != ticks {
			names = append(names, m.Name())
			continue
		}
		for option := range strings.FieldsSeq(m.Values) {
			names = append(names, m.Name()+"."+option)
		}
	}
	return names
}

// asJSON accepts JSON or YAML.
func asJSON(document string) ([]byte, error) {
	if strings.HasPrefix(strings.TrimSpace(document), "{") {
		return []byte(document), nil
	}
	b, err := yamlfile.JSON([]byte(document))
	if err != nil {
		return nil, refusal.New(refusal.BadDocument, "document", "%v", err)
	}
	if name := jsondoc.MissingValue(b); name != "" {
		return nil, refusal.New(refusal.BadDocument, "document", "%s has no value; give it one, or leave it out", name)
	}
	return b, nil
}

// parseObject returns nil unless the document is an object.
func parseObject(document string) (object map[string]any) {
	if b, err := asJSON(document); err != nil || json.Unmarshal(b, &object) != nil {
		return nil
	}
	return object
}

// current returns the member's value as the form shows it: one text, or for a list any number. false and "" count as absent.
func (m member) current(object map[string]any) (out []string) {
	var value any = object
	for name := range strings.SplitSeq(m.Path, ".") {
		parent, _ := value.(map[string]any)
		value = parent[name]
	}
	if byName, ok := value.(map[string]any); ok && m.Control == pairs {
		value = pairLines(byName)
	}
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	for _, item := range list {
		if n, ok := item.(float64); ok {
			item = strconv.FormatFloat(n, 'f', -1, 64)
		}
		if text := strings.TrimSpace(kit.Verbatim(fmt.Sprint(item)).String()); item != nil && item != false && text != "" {
			out = append(out, text)
		}
	}
	return out
}

func pairLines(byName map[string]any) (out []any) {
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		values, _ := byName[name].([]any)
		if len(values) == 0 {
			out = append(out, name)
		}
		for _, value := range values {
			out = append(out, fmt.Sprint(name, "=", value))
		}
	}
	return out
}

func readPairs(lines []string) map[string][]string {
	byName := map[string][]string{}
	for _, line := range lines {
		name, value, hasValue := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		values := byName[name]
		if hasValue {
			values = append(values, strings.TrimSpace(value))
		}
		byName[name] = values
	}
	return byName
}

// entered returns the same from the form.
func (m member) entered(fields url.Values, current []string) (out []string) {
	if m.Control != ticks {
		for line := range strings.Lines(fields.Get(m.Name())) {
			if line = strings.TrimSpace(line); line != "" {
				out = append(out, line)
			}
		}
		return out
	}
	options := strings.Fields(m.Values)
	for i, value := range slices.Concat(current, options) {
		if (fields.Has(m.Name()+"."+value) || !slices.Contains(options, value)) && (i < len(current) || !slices.Contains(current, value)) {
			out = append(out, value)
		}
	}
	return out
}

// grouped is a number as the console writes it: 1,000.
var grouped = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+$`)

// encode returns the JSON value of texts; nil if there are none. A wrong number stays text, which the policy's reader names.
func (m member) encode(values []string) any {
	switch {
	case len(values) == 0:
		return nil
	case m.Control == lines || m.Control == ticks:
		return values
	case m.Control == pairs:
		return readPairs(values)
	case m.Control == flag:
		return true
	}
	digits := values[0]
	if grouped.MatchString(digits) {
		digits = strings.ReplaceAll(digits, ",", "")
	}
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil && m.Control == number {
		return n
	}
	return values[0]
}

// setMember sets or, with nil, removes a member, and removes objects that become empty.
func setMember(object map[string]any, path string, value any) {
	name, rest, nested := strings.Cut(path, ".")
	if nested {
		child, ok := object[name].(map[string]any)
		if !ok {
			child = map[string]any{}
		}
		setMember(child, rest, value)
		if len(child) > 0 {
			value = child
		}
	}
	object[name] = value
	if value == nil {
		delete(object, name)
	}
}

// applyForm returns the document with the changes of the form.
func applyForm(kind, document string, fields url.Values) string {
	object := parseObject(document)
	if object == nil {
		return document
	}
	for _, m := range forms[kind] {
		current := m.current(object)
		if entered := m.entered(fields, current); !slices.Equal(entered, current) && !slices.Equal(entered, m.shown(object)) {
			setMember(object, m.Path, m.encode(entered))
		}
	}
	return objectText(object)
}

func objectText(object map[string]any) string {
	b, _ := json.Marshal(object, json.Deterministic(true), jsontext.AllowInvalidUTF8(true)) // it holds only JSON values
	return indentJSON(b)
}

// allByDefault are the tick boxes of which none means all. The form shows them ticked.
var allByDefault = []string{"challenges", "hashes", "hours.days"}

// shown is current, with the ticks that an absent member stands for.
func (m member) shown(object map[string]any) []string {
	current := m.current(object)
	if current == nil && slices.Contains(allByDefault, m.Path) {
		return strings.Fields(m.Values)
	}
	return current
}

// field is a member as the form shows it.
type field struct {
	member
	Label, Value string
	Hint         string // what an empty field means
	Options      []kit.Choice
	Others       kit.Untrusted // values that have no tick box
	Existing     []kit.Choice  // things that script offers as tick boxes for the lines
	Closed       bool          // nothing else can be entered
}

// Rows is the height of a list: its lines and an empty one.
func (f field) Rows() int { return min(strings.Count(f.Value, "\n")+2, 20) }

func newFields(v *kit.View, kind string, object map[string]any, existing map[source][]string) (out []field) {
	for _, m := range forms[kind] {
		current, options := m.shown(object), strings.Fields(m.Values)
		f := field{member: m, Label: v.Lang.Text("field." + kind + "." + m.Path), Value: strings.Join(current, "\n")}
		if key := "hint." + kind + "." + m.Path; v.Lang.Has(key) {
			f.Hint = v.Lang.Text(key)
		}
		f.Options = kit.Choices(options, current...)
		s := sources[kind+" "+m.Path]
		f.offer(v, s, existing[s], current)
		f.Others = kit.Untrusted(strings.Join(slices.DeleteFunc(current, func(s string) bool { return slices.Contains(options, s) }), ", "))
		out = append(out, f)
	}
	return out
}

// settings are the members of a policy that its form has, in words.
func settings(v *kit.View, kind string, document []byte) (out []kit.Row) {
	object := parseObject(string(document))
	for _, m := range forms[kind] {
		value := strings.Join(m.current(object), ", ")
		if value == "" {
			continue
		}
		if m.Control == flag {
			value = v.Lang.Text("yes")
		}
		out = append(out, kit.Row{Name: v.Lang.Text("field." + kind + "." + m.Path), Value: kit.Verbatim(value)})
	}
	return out
}
