package cas

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/goccy/go-yaml"
	"golang.org/x/text/unicode/norm"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/jsondoc"
	"chancery/internal/plaintext"
	"chancery/internal/yamlfile"
	"chancery/ops/requests"
)

// Ceremony is a reviewed file of steps that make or change a hierarchy. Each step is one act that officers decide on; the
// file's digest appears in the reason that they sign.
type Ceremony struct {
	Title string
	Text  []byte
	Steps []Step
}

// Step is one line of a ceremony.
type Step struct {
	Kind       string // one of stepKinds
	What       string // human-readable: "root lab-2027"
	Action     string
	Parameters any
	// Done reports whether the hierarchy shows the step as carried out, and as what.
	Done func(*Snapshot) (result string, done bool, err error)

	choosesAlgorithm bool             // an issuer without an algorithm; see [Snapshot.defaultAlgorithm]
	acmeProfile      *acmeProfileStep // its parameters follow from the policies
}

// belowMLDSA is the default algorithm of a CA whose parent has ML-DSA. A classical one would defeat the parent's purpose.
const belowMLDSA = keyalg.MLDSA65

// The shapes of the steps, as the file has them.
type (
	// CAStep describes a root or an intermediate CA.
	CAStep struct {
		Name      string   `yaml:"name"`
		Subject   dn.Name  `yaml:"subject"`
		Algorithm string   `yaml:"algorithm"`
		Profile   string   `yaml:"profile"`
		HSMs      []string `yaml:"members"`
		Issuer    string   `yaml:"issuer"` // of an intermediate: who signs
		Permit    []string `yaml:"permit"`
		Deny      []string `yaml:"deny"`
	}
	crossStep struct {
		By      string `yaml:"by"`
		Of      string `yaml:"of"`
		Profile string `yaml:"profile"`
	}
	issuerStep struct {
		Issuer string `yaml:"issuer"`
	}
	keyStep struct { // ocsp_key
		Name      string   `yaml:"name"`
		Algorithm string   `yaml:"algorithm"`
		HSMs      []string `yaml:"members"`
	}
	responderStep struct { // for an issuer without other settings: the settings are one document
		Issuer  string `yaml:"issuer"`
		Key     string `yaml:"key"`
		Presign bool   `yaml:"presign"`
	}
)

// stepKinds are the kinds of steps and how each is read.
var stepKinds = []string{"root", "intermediate", "cross_certificate", "default_issuer", "ocsp_key", "ocsp_responder", "acme_profile"}

// ReadCeremony reads a ceremony's file. Errors name line, column and what is allowed.
func ReadCeremony(path string, kinds feature.PolicyKinds) (*Ceremony, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	c, err := parseCeremony(text, kinds)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "%s: %w", path, err)
	}
	return c, nil
}

// maxSteps bounds a ceremony: users have to read it.
const maxSteps = 50

func parseCeremony(text []byte, kinds feature.PolicyKinds) (*Ceremony, error) {
	if len(text) > 64<<10 {
		return nil, errors.New("it is larger than 64 KiB; a ceremony must be short enough to review")
	}

	var file struct {
		Ceremony string           `yaml:"ceremony"`
		Steps    []map[string]any `yaml:"steps"`
	}
	if err := yamlfile.Decode(text, &file); err != nil {
		return nil, err
	}
	file.Ceremony = norm.NFC.String(file.Ceremony) // macOS decomposes accented letters

	if file.Ceremony == "" || audit.Text(file.Ceremony, 200) != file.Ceremony {
		return nil, errors.New("ceremony: give it a one-line title")
	}
	if len(file.Steps) == 0 || len(file.Steps) > maxSteps {
		return nil, fmt.Errorf("steps: 1 to %d steps are allowed", maxSteps)
	}

	c := &Ceremony{Title: file.Ceremony, Text: text}
	for i, one := range file.Steps {
		step, err := parseStep(one)
		if err != nil {
			return nil, fmt.Errorf("step %d: %w", i+1, err)
		}
		if p, ok := step.Parameters.(admin.IssuerParameters); ok && step.choosesAlgorithm && keyalg.IsMLDSA(c.algorithmOf(p.Parent)) {
			p.Algorithm = belowMLDSA
			step.Parameters = p
			step.choosesAlgorithm = false
		}

		if r := step.acmeProfile; r != nil {
			r.provisioners, _ = kinds.Find(feature.ProvisionerPolicy) // a feature that is off is declared too
			r.issuerComes = c.algorithmOf(r.Issuer) != ""
			r.likeComes = slices.ContainsFunc(c.Steps, func(s Step) bool { return s.acmeProfile != nil && s.acmeProfile.Name == r.Like })
		}

		c.Steps = append(c.Steps, step)
	}

	document, err := yamlfile.JSON(text)
	if err != nil {
		return nil, err
	}
	if name := jsondoc.MissingValue(document); name != "" { // "permit:" alone would create a CA without name constraints
		return nil, fmt.Errorf("%s has no value; give it one, or remove the line", name)
	}

	return c, nil
}

// algorithmOf returns the algorithm of an issuer which a step creates, or "".
func (c *Ceremony) algorithmOf(issuer string) string {
	for _, s := range c.Steps {
		if p, ok := s.Parameters.(admin.IssuerParameters); ok && p.Name == issuer {
			return p.Algorithm
		}
	}
	return ""
}

func parseStep(one map[string]any) (s Step, err error) {
	if len(one) != 1 {
		return s, fmt.Errorf("a step must have exactly one kind; allowed: %s", strings.Join(stepKinds, ", "))
	}

	var body any
	for s.Kind, body = range one {
	}

	b, err := yaml.Marshal(body)
	if err != nil {
		return s, err
	}

	read := func(into any) error {
		if err := yamlfile.Decode(b, into); err != nil {
			return fmt.Errorf("%s: %w", s.Kind, err)
		}
		return nil
	}

	switch s.Kind {
	case "root":
		var r CAStep
		if err := read(&r); err != nil {
			return s, err
		}
		if r.Issuer != "" {
			return s, errors.New("root: it is self-signed; leave issuer out, or make it an intermediate")
		}
		s.setIssuer(r, r.Name, "root")

	case "intermediate":
		var r CAStep
		if err := read(&r); err != nil {
			return s, err
		}
		s = Intermediate(r)

	case "cross_certificate":
		var r crossStep
		if err := read(&r); err != nil {
			return s, err
		}
		if r.Profile == "" {
			r.Profile = "intermediate"
		}
		s.What, s.Action, s.Parameters = fmt.Sprintf("cross-certificate of %s by %s",
			r.Of, r.By), admin.CrossSign, admin.CrossParameters{By: r.By, Of: r.Of, Profile: r.Profile}
		s.Done = func(h *Snapshot) (string, bool, error) { return h.hasCrossCertificate(r.By, r.Of) }

	case "default_issuer":
		var r issuerStep
		if err := read(&r); err != nil {
			return s, err
		}

		doc, err := json.Marshal(ca.ServerSettings{Issuer: r.Issuer})
		if err != nil {
			return s, err
		}

		s.What, s.Action = "default issuer "+r.Issuer, admin.ChangePolicy
		s.Parameters = policy.Parameters{Changes: []policy.Change{{Kind: ca.ServerPolicy, Name: ca.ServerPolicy, Document: doc}}}
		s.Done = func(h *Snapshot) (string, bool, error) {
			i, ok := h.Issuer(r.Issuer)
			return "", ok && i.Default, nil
		}

	case "ocsp_key":
		var r keyStep
		if err := read(&r); err != nil {
			return s, err
		}
		s = OCSPKey(r.Name, r.Algorithm, r.HSMs)

	case "ocsp_responder":
		var r responderStep
		if err := read(&r); err != nil {
			return s, err
		}

		doc, err := json.Marshal(ca.IssuerSettings{OCSP: ca.OCSPSettings{Enabled: true, Key: r.Key, Presign: r.Presign}})
		if err != nil {
			return s, err
		}

		s.What, s.Action = fmt.Sprintf("OCSP responder of %s with key %s", r.Issuer, r.Key), admin.ChangePolicy
		s.Parameters = policy.Parameters{Changes: []policy.Change{{Kind: ca.IssuerPolicy, Name: r.Issuer, Document: doc}}}
		s.Done = func(h *Snapshot) (string, bool, error) {
			i, ok := h.Issuer(r.Issuer)
			return "", ok && i.OCSPKey == r.Key, nil
		}

	case "acme_profile":
		var r acmeProfileStep
		if err := read(&r); err != nil {
			return s, err
		}
		if err := s.setACMEProfile(&r); err != nil {
			return s, err
		}

	default:
		return s, fmt.Errorf("%q is not a kind of step; allowed: %s", audit.Text(s.Kind, 64), strings.Join(stepKinds, ", "))
	}

	j, err := json.Marshal(s.Parameters)
	if err != nil {
		return s, err
	}
	if _, err := centralRequests.Derive(s.Action, j); err != nil {
		return s, fmt.Errorf("%s: %w", s.Kind, err)
	}

	return s, nil
}

// Intermediate returns the step that creates an intermediate CA with its key.
func Intermediate(r CAStep) Step {
	s := Step{Kind: "intermediate"}
	s.setIssuer(r, r.Issuer, "issuing")
	return s
}

// OCSPKey returns the step that generates the key of an OCSP responder. algorithm and hsms may be empty.
func OCSPKey(name, algorithm string, hsms []string) Step {
	key := admin.KeyParameters{Name: name, Purpose: audit.PurposeOCSP.String(), Algorithm: cmp.Or(algorithm, "P-256"), HSMs: hsms}
	return Step{
		Kind: "ocsp_key", What: "key of an OCSP responder " + name, Action: admin.GenerateKey, Parameters: key,
		Done: func(h *Snapshot) (string, bool, error) { return "", h.hasUsableKey(name, audit.PurposeOCSP), nil },
	}
}

// NewKey returns the name of the key that the step generates for an issuer, or "".
func (s *Step) NewKey() string {
	p, _ := s.Parameters.(admin.IssuerParameters)
	return p.Name
}

// setIssuer makes the step of a CA with its key.
func (s *Step) setIssuer(r CAStep, parent, profile string) {
	if r.Profile != "" {
		profile = r.Profile
	}
	s.choosesAlgorithm = r.Algorithm == ""

	s.What, s.Action = s.Kind+" "+r.Name, admin.MakeIssuer
	p := admin.IssuerParameters{
		Name:      r.Name,
		Parent:    parent,
		Profile:   profile,
		Subject:   r.Subject,
		Algorithm: cmp.Or(r.Algorithm, keyalg.Best()),
		HSMs:      r.HSMs,
		Permit:    r.Permit,
		Deny:      r.Deny,
	}

	s.Parameters = p
	s.Done = func(h *Snapshot) (string, bool, error) { return h.hasIssuer(p) }
}

// centralRequests are all that the steps of a ceremony make: none is a feature's.
var centralRequests = requests.Declared(nil)

// Digest names exactly this file.
func (c *Ceremony) Digest() string {
	sum := sha256.Sum256(c.Text)
	return hex.EncodeToString(sum[:])
}

// Reason returns the text that officers sign beside the act: which step of which file it is.
func (c *Ceremony) Reason(step int) string {
	return audit.Text(fmt.Sprintf("Ceremony %q, file %s, step %d of %d: %s", c.Title, c.Digest(), step+1, len(c.Steps), c.Steps[step].What),
		500)
}

// CeremonyStep is a step with its acts, and whether it is done.
type CeremonyStep struct {
	What string   `json:"what"`
	Done bool     `json:"done"`
	Acts []string `json:"acts"`
}

// Plan returns what each step would do. It fails for a step that cannot work.
func (c *Ceremony) Plan(h *Snapshot) (plan []CeremonyStep, _ error) {
	for i, s := range c.Steps {
		_, done, err := s.Done(h)
		if err != nil {
			return nil, exit.Errorf(exit.Failure, "step %d: %w", i+1, err)
		}

		parameters, err := json.Marshal(s.ParametersFor(h))
		if err != nil {
			return nil, err
		}

		list, err := centralRequests.Derive(s.Action, parameters)
		if err != nil {
			return nil, err
		}
		if r := s.acmeProfile; r != nil && (done || r.likeComes) { // its acts follow from other policies than the policies in force
			list = nil
		}

		if !done {
			list = append(list, h.withoutMLDSA(s.ParametersFor(h))...)
			for _, m := range h.OfflineHSMs(&s) {
				list = append(list, "with the offline HSM "+m.Name+", which officers activate")
			}
		}
		plan = append(plan, CeremonyStep{What: s.What, Done: done, Acts: append([]string{}, list...)})
	}

	return plan, nil
}

// WritePlan prints the plan.
func (c *Ceremony) WritePlan(w io.Writer, h *Snapshot) error {
	fmt.Fprintf(w, "%s\nfile SHA-256 %s\n\n", plaintext.Visible(c.Title), c.Digest())
	plan, err := c.Plan(h)
	if err != nil {
		return err
	}

	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for i, s := range plan {
		state := "to do"
		if s.Done {
			state = "done"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\n", i+1, state, plaintext.Visible(s.What), plaintext.Visible(strings.Join(s.Acts, "; ")))
	}
	return t.Flush()
}

// ParametersFor returns the parameters of the step in the current state: a key that an interrupted step left is used.
func (s *Step) ParametersFor(h *Snapshot) any {
	if p, ok := s.Parameters.(admin.IssuerParameters); ok {
		p.KeyThere = h.hasUsableKey(p.Name, audit.PurposeIssuer)
		if s.choosesAlgorithm {
			p.Algorithm = h.defaultAlgorithm(p)
		}
		return p
	}

	if s.acmeProfile != nil {
		if changes, _ := s.acmeProfile.changes(h.Policies); len(changes) > 0 { // Done has reported the error
			return policy.Parameters{Changes: changes}
		}
	}

	return s.Parameters
}

// defaultAlgorithm returns the algorithm of an issuer for which none was specified. A key that exists already keeps its own.
func (h *Snapshot) defaultAlgorithm(p admin.IssuerParameters) string {
	if p.KeyThere {
		return h.Keys[slices.IndexFunc(h.Keys, func(k hsmapi.Key) bool { return k.Name == p.Name })].Algorithm
	}
	if h.signsWithMLDSA(p.Parent) {
		return belowMLDSA
	}

	profile := profileIn(h.Policies.Policies, p.Profile)
	return keyalg.Preferred(func(algorithm string) bool {
		return hsmapi.HSMList{HSMs: h.HSMs}.AllOffer(algorithm, p.HSMs) && (profile == nil || profile.AllowsKey(algorithm))
	})
}

// newKeyOf returns algorithm and named HSMs of the key that a step generates, if it does.
func newKeyOf(parameters any) (algorithm string, hsms []string) {
	switch p := parameters.(type) {
	case admin.IssuerParameters:
		return p.Algorithm, p.HSMs
	case admin.KeyParameters:
		return p.Algorithm, p.HSMs
	}
	return "", nil
}

// withoutMLDSA names the HSMs that cannot hold the key of a step.
func (h *Snapshot) withoutMLDSA(parameters any) []string {
	algorithm, hsms := newKeyOf(parameters)
	lacking := hsmapi.HSMList{HSMs: h.HSMs}.Without(algorithm, hsms)
	if lacking == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s is missing on %s", algorithm, strings.Join(lacking, ", "))}
}
