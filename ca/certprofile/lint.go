package certprofile

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	zx "github.com/zmap/zcrypto/x509"
	"github.com/zmap/zlint/v3"
	"github.com/zmap/zlint/v3/lint"

	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// The lints come from RFC 5280 and related RFCs, with three lints of the CA/Browser Forum that apply to a private PKI too. Four are left
// out:
//   - One checks each certificate against the signature of a compromised public CA. That costs 87 % of all lint time, and cannot be
//     true of a certificate from here.
//   - One rejects an A-label as the host of a URI. Package san checks those hosts.
//   - Two look for close primes and small private keys, which [CheckKey] has already done at a fifth of the cost.
var (
	lintSources = lint.SourceList{lint.RFC3279, lint.RFC5280, lint.RFC5480, lint.RFC5891, lint.RFC8813, lint.Community}
	lintLeftOut = []string{
		"e_cert_issued_by_compromised_emudhra_ca", "e_ext_san_uri_host_not_fqdn_or_ip", "e_rsa_fermat_factorization",
		"e_ecdsa_small_private_key",
	}
	lintAdded = []string{lintCommonName, "e_sub_cert_key_usage_cert_sign_bit_set", lintUnderscore}
)

const (
	lintCommonName = "e_subject_common_name_not_exactly_from_san"
	lintUnderscore = "e_underscore_not_permissible_in_dnsname"
)

// Findings are the errors and warnings of lints.
type Findings struct {
	found []string // each a name and its details
}

func (f *Findings) Error() string { return "lint: " + strings.Join(f.found, "; ") }

// String names the first few findings. Each is shortened, because its details may quote the request.
func (f *Findings) String() string {
	var out []string
	for _, text := range f.found[:min(len(f.found), 3)] {
		out = append(out, plaintext.Clip(text, 120))
	}
	return strings.Join(out, ", ")
}

// Remedy says what to change.
func (f *Findings) Remedy() string {
	if strings.HasPrefix(f.String(), lintCommonName) {
		return "repeat a host name in the CN, or have officers set subject.common_name to any, or name the lint in lints.skip"
	}
	return "change what a lint objects to, or have officers name it in the profile's lints.skip"
}

// LintSet is a selection of lints. Its Name goes into the evidence of each certificate, and says what was checked: the version
// and sources of zlint, the lints that were left out and added, and a digest of the names of all.
type LintSet struct {
	lint.Registry
	Name string
	plan []plannedLint
}

// lintsWith returns the set with a profile's changes. Sets are cached, because building one takes milliseconds.
func lintsWith(spec LintSpec) (*LintSet, error) {
	without := slices.Concat(lintLeftOut, spec.Skip)
	with := slices.Concat(lintAdded, spec.Add)
	key := strings.Join(with, ",") + " without " + strings.Join(without, ",")
	if set, ok := lintSets.Load(key); ok {
		return set.(*LintSet), nil
	}

	all := lint.GlobalRegistry()
	known := all.Names()
	for _, name := range slices.Concat(spec.Add, spec.Skip) {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("lints: there is no lint %q; names are those of zlint, e.g. e_subject_common_name_not_exactly_from_san",
				refusal.Clip(name))
		}
	}

	broad, err := all.Filter(lint.FilterOptions{IncludeSources: lintSources})
	if err != nil {
		return nil, fmt.Errorf("choosing lints: %w", err)
	}

	names := slices.DeleteFunc(append(broad.Names(), with...), func(n string) bool { return slices.Contains(without, n) })
	slices.Sort(names)
	names = slices.Compact(names)
	reg, err := all.Filter(lint.FilterOptions{IncludeNames: names})
	if err != nil {
		return nil, fmt.Errorf("choosing lints: %w", err)
	}

	var sources []string
	for _, s := range lintSources {
		sources = append(sources, string(s))
	}

	sum := sha256.Sum256([]byte(strings.Join(names, "\n")))
	name := fmt.Sprintf("zlint %s %s without %s with %s set %d %x",
		zlintVersion(), strings.Join(sources, ","), strings.Join(without, ","), strings.Join(with, ","), len(names), sum[:8])
	set := &LintSet{Registry: reg, Name: name, plan: planLints(reg)}
	lintSets.Store(key, set)
	return set, nil
}

var lintSets sync.Map // *LintSet, keyed by what it skips and adds

// LintReport is the lint result for a certificate that passed.
type LintReport struct {
	Ran           int      // lints that apply to the certificate
	NotApplicable int      // of the same set
	Notices       []string // names; anything worse is not signed
}

// LintCertificate runs the lints over a certificate that has a placeholder signature. The error is [*Findings].
func LintCertificate(der []byte, set *LintSet) (LintReport, error) {
	c, err := zx.ParseCertificate(der)
	if err != nil {
		// The cause can be an extension that the profile adds or copies, so this is a finding and not a failure of the server.
		return LintReport{}, &Findings{[]string{"parsing (" + err.Error() + ")"}}
	}

	config := set.GetConfiguration()
	return collectFindings(func(yield func(string, *lint.LintResult) bool) {
		// zlint.LintCertificateEx would do the same, but sort all names and fill a map each time.
		for _, l := range set.plan {
			if !yield(l.Name, runLint(l, c, config)) {
				return
			}
		}
	})
}

// Linter names the program that has the lints, with its version.
func Linter() string { return "zlint " + zlintVersion() }

// LintAgain runs today's lints over an issued certificate. It skips and adds the lints that the [LintSet] of its issuance did, whose Name
// is issuedUnder, or "" if that is not known. The error is [*Findings].
func LintAgain(der []byte, issuedUnder string) error {
	set, err := lintsAsNamed(issuedUnder)
	if err != nil {
		return err
	}
	_, err = LintCertificate(der, set)
	return err
}

var lintSetsByName sync.Map // *LintSet, keyed by the name of an earlier lint set

func lintsAsNamed(name string) (*LintSet, error) {
	if set, ok := lintSetsByName.Load(name); ok {
		return set.(*LintSet), nil
	}

	// A lint that today's zlint no longer has can be neither skipped nor added.
	known := lint.GlobalRegistry().Names()
	listAfter := func(word string) []string {
		_, rest, _ := strings.Cut(name, " "+word+" ")
		list, _, _ := strings.Cut(rest, " ")
		return slices.DeleteFunc(strings.Split(list, ","), func(n string) bool { return !slices.Contains(known, n) })
	}

	set, err := lintsWith(LintSpec{Skip: listAfter("without"), Add: listAfter("with")})
	if err != nil {
		return nil, err
	}
	lintSetsByName.Store(name, set)
	return set, nil
}

var notApplicable = &lint.LintResult{Status: lint.NA}

// runLint is l.Execute without its allocations and its search of the configuration, which is empty. A lint from a source outside
// lintSources has conditions that only l.Execute knows, and is left to it.
func runLint(l plannedLint, c *zx.Certificate, config lint.Configuration) (r *lint.LintResult) {
	if !l.direct {
		return l.Execute(c, config)
	}

	if l.gate != "" {
		if _, has := c.ExtensionsMap[l.gate]; !has {
			return notApplicable
		}
	}

	// A lint that panics has not passed.
	defer func() {
		if v := recover(); v != nil {
			r = &lint.LintResult{Status: lint.Fatal, Details: fmt.Sprint(v)}
		}
	}()

	rule := l.Lint()
	applies := l.gate != "" || rule.CheckApplies(c)
	if applies && l.CheckEffective(c) {
		return rule.Execute(c)
	}

	return notApplicable
}

// crlLints leaves out the lint that forbids revocations later than thisUpdate, because package revocation backdates thisUpdate
// and keeps the exact date for some certificates. RFC 5280 §5.1.2.6 says when a revocation occurred and not that it must be
// before thisUpdate; §6.3.3 (j) examines the serial number alone.
var crlLints = LintSpec{Skip: []string{"e_crl_revocation_time_after_this_update"}}

// LintCRL is [LintCertificate] for a CRL.
func LintCRL(der []byte) error {
	set, err := lintsWith(crlLints)
	if err != nil {
		return err
	}
	l, err := zx.ParseRevocationList(der)
	if err != nil {
		return fmt.Errorf("lint: parsing: %w", err)
	}
	_, err = collectFindings(maps.All(zlint.LintRevocationListEx(l, set).Results))
	return err
}

// collectFindings counts the results of lints. A warning or anything worse makes the error a [*Findings].
func collectFindings(results iter.Seq2[string, *lint.LintResult]) (rep LintReport, err error) {
	var found []string
	for name, r := range results {
		switch {
		case r.Status >= lint.Warn:
			found = append(found, strings.TrimSpace(name+" "+r.Details))
		case r.Status == lint.Notice:
			rep.Notices = append(rep.Notices, name)
		}

		if r.Status == lint.NA || r.Status == lint.NE {
			rep.NotApplicable++
		} else {
			rep.Ran++
		}
	}

	slices.Sort(rep.Notices)
	if len(found) > 0 {
		slices.Sort(found)
		return rep, &Findings{found}
	}

	return rep, nil
}

var zlintVersion = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, d := range info.Deps {
			if d.Path == "github.com/zmap/zlint/v3" {
				return d.Version
			}
		}
	}
	return "of unknown version"
})
