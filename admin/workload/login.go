package workload

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/oidc"
	"chancery/admin/patterns"
	"chancery/audit"
)

// Denial is why a program was refused.
type Denial struct {
	Told      string // to the program. It does not say what was expected, because anyone can try
	Cause     string // for administrators; "": no more is known
	Requester string // who the caller is, if that was proved

	unproved bool // what the token says about its holder may be forged
}

func (d *Denial) Error() string { return d.Told }

func deny(format string, args ...any) *Denial { return &Denial{Told: fmt.Sprintf(format, args...)} }

func (d *Denial) because(format string, args ...any) *Denial {
	d.Cause = fmt.Sprintf(format, args...)
	return d
}

// Proof is what a program logs in with. Each method reads its own fields.
type Proof struct {
	Role, JWT        string
	RoleID, SecretID string // the name of a service account, and its API token
	// Client returns the service account of the client certificate, with that certificate, or a *Denial.
	Client func() (admin.Principal, *x509.Certificate, error)
}

// LogIn gives a token at the login with that path. Errors: *Denial, oidc.ErrUnavailable, and errors from the storage.
func (s *Service) LogIn(ctx context.Context, path string, p Proof) (*Token, error) {
	all, err := s.Logins(ctx)
	if err != nil {
		return nil, err
	}

	at := slices.IndexFunc(all, func(l *Login) bool { return l.Path == path })
	if at < 0 {
		var paths []string
		for _, l := range all {
			paths = append(paths, l.Path)
		}
		return nil, deny("there is no login at auth/%s", audit.Text(path, 200)).because("the logins are at: %s", strings.Join(paths, ", "))
	}

	l := all[at]
	if l.broken != nil {
		return nil, deny("this server cannot use the login %s", l.Name).because("its policy: %v", l.broken)
	}

	prove := s.byJWT
	switch l.Method {
	case AppRole:
		prove = s.byAppRole
	case Certificate:
		prove = s.byCertificate
	}

	c, err := prove(ctx, l, p)
	if err != nil {
		return nil, err
	}
	c.Login = l.Name
	return s.issueFirst(ctx, c, l.Lifetime(l.Roles[c.Role]))
}

func (s *Service) byAppRole(ctx context.Context, _ *Login, p Proof) (content, error) {
	wrong := deny("invalid role or secret ID: role_id is the name of a service account, and secret_id its API token")
	who, err := s.cfg.ServiceAccounts.ByToken(ctx, strings.TrimSpace(p.SecretID))
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return content{}, wrong.because("secret_id is not an API token, or it is no longer valid, or its owner may no longer grant its " +
			"roles")
	}
	if err != nil {
		return content{}, err
	}
	if who.Name != strings.TrimSpace(p.RoleID) {
		wrong.Requester = who.Requester()
		return content{}, wrong.because("secret_id is the API token of %s, but role_id is another name", who.Name)
	}

	return contentOf(who), nil
}

func (s *Service) byCertificate(_ context.Context, _ *Login, p Proof) (content, error) {
	who, cert, err := p.Client()
	if err != nil {
		return content{}, err
	}
	if p.Role != "" && p.Role != who.Name {
		wrong := deny("the client certificate belongs to the service account %s; give that name, or none", who.Name)
		wrong.Requester = who.Requester()
		return content{}, wrong
	}

	c := contentOf(who)
	c.Certificate = cert.Raw
	c.notAfter = min(c.notAfter, cert.NotAfter.Unix())
	return c, nil
}

func (s *Service) byJWT(ctx context.Context, l *Login, p Proof) (content, error) {
	t, err := s.verify(ctx, l, strings.TrimSpace(p.JWT))
	if err != nil {
		return content{}, err
	}

	c := content{Kind: admin.ByLogin, Role: cmp.Or(p.Role, l.DefaultRole), Subject: t.Subject, Claims: t.ForPolicies()}
	if l.Method == Kubernetes {
		if c.Claims, err = podOf(t); err != nil {
			return content{}, err
		}
		c.Subject = c.Claims["namespace"] + "/" + c.Claims["account"]
	}

	audiences := l.Audiences
	if len(audiences) == 0 {
		audiences = s.cfg.Audiences
	}

	r := l.Roles[c.Role]
	requester := "login:" + l.Name + "/" + audit.Text(c.Role, 64) + "/" + c.Subject
	if wrong := l.admits(t, audiences, c); wrong != nil {
		wrong.Requester = requester
		return content{}, wrong
	}
	if err := s.checkPins(ctx, l, r, t, requester); err != nil {
		return content{}, err
	}

	// The token records the role's digest, so that it is revoked when officers change the role.
	c.Terms = r.digest
	c.Roles = roleTexts(r.assignments)
	return c, nil
}

// secretIssuer is the issuer of the tokens that Kubernetes kept in Secrets before version 1.24. They have no end and no audience.
const secretIssuer = "kubernetes/serviceaccount"

func (s *Service) verify(ctx context.Context, l *Login, token string) (*oidc.Token, error) {
	if token == "" {
		return nil, deny("jwt is missing: send the token of the pod or job")
	}

	// The issuer is not verified yet. It only chooses a more helpful refusal.
	if issuer, _ := oidc.IssuerOf(token); issuer == secretIssuer {
		return nil, deny("this token from a Secret never expires; use a projected token, or in cert-manager serviceAccountRef")
	}

	t, err := l.issuer.Verify(ctx, token, s.cfg.Now())
	wrong, ok := errors.AsType[*oidc.TokenError](err)
	switch {
	case errors.Is(err, oidc.ErrNoKeyFits) && len(l.Keys) > 0:
		return nil, deny("%s", err).because("the keys of login %s are pasted into its policy; the issuer may have replaced them", l.Name)
	case ok && wrong.Claim == "iss" && l.Issuer == "":
		return nil, deny("%s", wrong.Detail).because("login %s names no issuer, so it accepts only tokens without iss", l.Name)
	case ok && wrong.Claim == "iss":
		return nil, deny("%s", wrong.Detail).because("login %s has the issuer %q", l.Name, l.Issuer)
	case ok:
		return nil, deny("%s", wrong.Detail)
	}

	return t, err
}

const podPointer = "/kubernetes.io/"

// podClaims says where below [podPointer] a service account's token has the claims (kubernetes.io, "Managing Service Accounts").
var podClaims = map[string]string{
	"namespace": "namespace", "account": "serviceaccount/name", "pod": "pod/name", "pod_uid": "pod/uid", "node": "node/name",
}

// PodClaims lists the claims that policies can ask of a pod.
func PodClaims() []string { return slices.Sorted(maps.Keys(podClaims)) }

func podOf(t *oidc.Token) (map[string]string, error) {
	claims := map[string]string{}
	for name, pointer := range podClaims {
		if value, there := t.Claim(podPointer + pointer); there {
			claims[name] = audit.Text(value, 253)
		}
	}

	namespace, account := claims["namespace"], claims["account"]
	plain := func(name string) bool { return kubernetesName.MatchString(name) && !strings.Contains(name, "*") }
	namesArePlain := plain(namespace) && plain(account)
	subjectAgrees := t.Subject == "system:serviceaccount:"+namespace+":"+account
	if !namesArePlain || !subjectAgrees {
		return nil, deny("this is not the token of a Kubernetes service account")
	}

	return claims, nil
}

// admits checks a verified token against the role that it asks for.
func (l *Login) admits(t *oidc.Token, audiences []string, c content) *Denial {
	// Without this check, any other service to which the program shows its token could log in here with it.
	if !slices.ContainsFunc(t.Audience, func(a string) bool { return slices.Contains(audiences, a) }) {
		return deny("%s, which this login does not accept", t.Describe("aud")).
			because("login %s accepts the audiences %s", l.Name, quoted(audiences))
	}

	r := l.Roles[c.Role]
	if c.Role == "" {
		return deny("role is missing, and this login has no default_role").
			because("it has the roles %s", quoted(slices.Sorted(maps.Keys(l.Roles))))
	}
	if r == nil {
		return deny("invalid role name %q", audit.Text(c.Role, 64)).
			because("login %s has the roles %s", l.Name, quoted(slices.Sorted(maps.Keys(l.Roles))))
	}

	if l.Method == Kubernetes && !patterns.Glob.MatchAny(r.Namespaces, c.Claims["namespace"]) {
		return deny("namespace %s is not authorized for role %s", c.Claims["namespace"], c.Role).
			because("the role is for the namespaces %s", quoted(r.Namespaces))
	}
	if l.Method == Kubernetes && !patterns.Glob.MatchAny(r.Accounts, c.Claims["account"]) {
		return deny("service account %s is not authorized for role %s", c.Claims["account"], c.Role).
			because("the role is for the service accounts %s", quoted(r.Accounts))
	}
	if name, found := unmatchedClaim(r.Claims, r.Glob, t); found {
		wrong := deny("%s, which is not authorized for role %s", t.Describe(name), c.Role).
			because("the role needs %s to be one of %s", name, quoted(r.Claims[name]))
		if claimSyntax(r.Glob).LiteralStars(name, r.Claims[name], "") != nil {
			wrong.Cause += "; " + patterns.NeedsGlob
		}
		return wrong
	}

	return nil
}

// unmatchedClaim returns the first claim that has none of its allowed values. Of a list, one element is enough.
func unmatchedClaim(allowed map[string][]string, glob bool, t *oidc.Token) (name string, found bool) {
	for _, name := range slices.Sorted(maps.Keys(allowed)) {
		isAllowed := func(value string) bool { return claimSyntax(glob).MatchAny(allowed[name], value) }
		if !slices.ContainsFunc(t.Values(name), isAllowed) {
			return name, true
		}
	}
	return "", false
}

func quoted(values []string) string { return audit.Text(fmt.Sprintf("%q", values), 600) }
