package mounts

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/enrol/namerules"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/internal/period"
	"chancery/internal/phrase"
)

// This file connects a Kubernetes namespace. A cluster is a login and a mount of the same name, and a namespace is a role in each.

const (
	// issuerAccount is the service account in a namespace as which cert-manager logs in.
	issuerAccount = "chancery-issuer"
	namespaceTTL  = period.Duration(30 * 24 * time.Hour)
)

// dnsLabel is the form of a namespace's name (RFC 1123 §2.1). A cluster's name takes it too, as it goes into a manifest unquoted.
var dnsLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

func template() connect.Template {
	return connect.Template{
		Use: "kubernetes", Place: 6, Gives: connect.PodLogin, PolicyKind: PolicyKind, Example: "k8s",
		Describe: describeOffer, Lines: issuerLines, CertifiesDomains: true,
		Traces: func(p connect.Parameters) connect.Traces {
			return connect.Traces{Requesters: []string{podsOf(p.Options)}, Paths: []string{"/auth/" + p.Name + "/login/"}}
		},
	}
}

// podsOf returns the beginning of the requesters of a namespace.
func podsOf(w connect.Options) string { return "login:" + w.Name + "/" + w.Namespace + "/" }

// namesOf returns the rules for the names that a namespace gets.
func namesOf(w connect.Options) []string {
	own := []string{"dns:*." + w.Namespace + ".svc", "dns:*." + w.Namespace + ".svc.cluster.local"}
	return append(own, namerules.Typed(w.Domains...)...)
}

func describeOffer(p connect.Parameters) request.Description {
	names := []phrase.Phrase{phrase.Of("services in %s", p.Namespace)}
	for _, domain := range p.Domains {
		names = append(names, phrase.Of("any host in %s", domain))
	}

	b := request.Reversible(phrase.Of("allow the namespace %s in the cluster %s to get certificates", p.Namespace, p.Name),
		phrase.Of("Its cert-manager can get certificates for %s without further approval.", phrase.List(names)),
		phrase.Of("Administrators of the namespace or cluster can also get these certificates."))
	if described, err := readCluster(p.Cluster); err == nil {
		b.Consequences = append(b.Consequences,
			phrase.Of("Anyone who can sign tokens as %s with the keys specified by the requester is trusted as this cluster.",
				described.Issuer))
	}
	return b
}

// isFurtherDomain reports whether a namespace may get the hosts in a domain or a network. A single label could be the name of another
// namespace, and so could whatever is below svc or cluster.local.
func isFurtherDomain(domain string) bool {
	if _, err := netip.ParsePrefix(domain); err == nil {
		return true
	}

	labels := strings.Split(domain, ".")
	isNoLabel := func(label string) bool { return !dnsLabel.MatchString(label) }
	isDomain := len(labels) >= 2 && !slices.ContainsFunc(labels, isNoLabel)
	return isDomain && !slices.Contains(labels, "svc") && !strings.HasSuffix("."+domain, ".cluster.local")
}

// planConnection adds a namespace to the login and the mount of its cluster, or writes these.
func planConnection(ctx context.Context, p *connect.Plan) error {
	if p.Key+p.Purpose+p.Algorithm+p.TokenDigest != "" || p.Days != 0 || p.AWS || p.VendorBackup {
		return connect.Refuse("use", "a namespace gets certificates; leave out what describes a key or a token")
	}

	p.Namespace = strings.ToLower(strings.TrimSpace(p.Namespace))
	p.Domains = connect.Domains(p.Domains...)
	switch {
	case !dnsLabel.MatchString(p.Name):
		return connect.Refuse("name", "the name must have 1 to 63 letters, digits and hyphens")
	case !dnsLabel.MatchString(p.Namespace):
		return connect.Refuse("namespace", "name one namespace, as kubectl get namespaces lists it")
	case p.Name == string(workload.AppRole) || p.Name == string(workload.Certificate):
		return connect.Refuse("name", "there is a login %s already, of another method or path; choose another name", p.Name)
	}
	for _, domain := range p.Domains {
		if !isFurtherDomain(domain) {
			return connect.Refuse("domains", "a namespace cannot get %s, which could be another's; list domains like shop.example.internal",
				domain)
		}
	}

	if err := planLogin(p); err != nil {
		return err
	}
	if err := planMount(p); err != nil {
		return err
	}

	if p.Profile != "" {
		return p.CheckPolicy(ctx, "profile")
	}
	return p.CheckPolicy(ctx, "name")
}

// inForce reads the cluster's policy of a kind without its defaults, so that writing it again changes nothing else.
func inForce(p *connect.Plan, kind string, into any) (document policy.Document, exists bool, err error) {
	document, exists = p.InForce.Find(kind, p.Name)
	if exists && json.Unmarshal(document.JSON, into, json.RejectUnknownMembers(true)) != nil {
		return document, true, connect.Refuse("name", "%s has a policy that this version cannot extend; choose another name", p.Name)
	}
	return document, exists, nil
}

func planLogin(p *connect.Plan) error {
	login := workload.Login{Method: workload.Kubernetes, Roles: map[string]*workload.Role{}}
	_, exists, err := inForce(p, workload.PolicyKind, &login)
	if err != nil {
		return err
	}
	if login.Method != workload.Kubernetes || login.Path != "" {
		return connect.Refuse("name", "there is a login %s already, of another method or path; choose another name", p.Name)
	}

	// A cluster that is known keeps its keys. Replacing them would affect all its namespaces, and is a change of its policy.
	if !exists || strings.TrimSpace(p.Cluster) != "" {
		if err := takeCluster(p, &login, exists); err != nil {
			return err
		}
	}

	role := &workload.Role{Namespaces: []string{p.Namespace}, Accounts: []string{issuerAccount}}
	if now := login.Roles[p.Namespace]; now != nil && !reflect.DeepEqual(now, role) {
		return connect.Refuse("namespace", "login %s has another role named %s; change its policy", p.Name, p.Namespace)
	}
	login.Roles[p.Namespace] = role

	text, err := json.Marshal(login)
	if err != nil {
		return err
	}
	if p.Login, err = p.Server.Canonical(workload.PolicyKind, p.Name, text); err != nil {
		return connect.Refuse("cluster", "%v", err)
	}
	return nil
}

// takeCluster gives a new login the issuer and the keys of the options, and compares them with the issuer and keys of a login that exists.
func takeCluster(p *connect.Plan, login *workload.Login, exists bool) error {
	described, err := readCluster(p.Cluster)
	if err != nil {
		return connect.Refuse("cluster", "%v", err)
	}
	if exists && !reflect.DeepEqual(login.Trust, described.trust()) {
		return connect.Refuse("cluster", "cluster %s is known with another issuer or other keys; leave these out, or choose another name",
			p.Name)
	}

	encoded, err := json.Marshal(described)
	if err != nil {
		return connect.Refuse("cluster", "%v", errNoCluster)
	}
	p.Cluster = string(encoded)
	login.Trust = described.trust()
	return nil
}

func planMount(p *connect.Plan) error {
	var mount Mount
	now, exists, err := inForce(p, PolicyKind, &mount)
	if err != nil {
		return err
	}
	if mount.Path != "" || mount.Type == Transit {
		return connect.Refuse("name", "there is a mount %s already, of another type or path; choose another name", p.Name)
	}

	if mount.Roles == nil {
		mount.Roles = map[string]*Role{}
	}

	_, hasRole := mount.Roles[p.Namespace]
	mount.Roles[p.Namespace] = &Role{
		Profile: p.Profile, Requesters: []string{podsOf(p.Options) + "*"}, Names: namesOf(p.Options), MaxTTL: namespaceTTL,
	}
	if err := p.SetPolicy(mount); err != nil {
		return connect.Refuse("domains", "%v", err)
	}

	// The same role may be left over from a request that was interrupted before its login.
	login, _ := p.InForce.Find(workload.PolicyKind, p.Name)
	isLeftOver := exists && bytes.Equal(now.JSON, p.Policy) && !bytes.Equal(login.JSON, p.Login)
	if hasRole && !isLeftOver {
		return connect.Refuse("namespace", "namespace %s is connected already; to give it other names, change the mount %s",
			p.Namespace, p.Name)
	}
	return nil
}

// issuerManifest lets cert-manager ask for tokens of a service account, and log in with them (cert-manager documentation, "Vault",
// "Secretless Authentication with a Service Account"). Only newer versions ask for the server as an audience by themselves.
//
// The values are the namespace, the service account, the server, the cluster and the root. A namespace is quoted, as YAML takes some
// for numbers.
const issuerManifest = `apiVersion: v1
kind: ServiceAccount
metadata: {name: %[2]s, namespace: %[1]q}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: %[2]s, namespace: %[1]q}
rules:
- {apiGroups: [""], resources: [serviceaccounts/token], resourceNames: [%[2]s], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: %[2]s, namespace: %[1]q}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: %[2]s}
subjects:
- {kind: ServiceAccount, name: cert-manager, namespace: cert-manager}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: chancery, namespace: %[1]q}
spec:
  vault:
    server: %[3]s
    path: %[4]s/sign/%[1]s
    caBundle: %[5]s
    auth:
      kubernetes:
        mountPath: /v1/auth/%[4]s
        role: %[1]q
        serviceAccountRef: {name: %[2]s, audiences: [%[3]q]}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: chancery-example, namespace: %[1]q}
spec:
  secretName: chancery-example
  dnsNames: [example.%[1]s.svc]
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {name: chancery}`

func issuerLines(s connect.Site, w connect.Options, _ connect.Credential) []connect.Snippet {
	root := base64.StdEncoding.EncodeToString([]byte(s.RootPEM))
	manifest := fmt.Sprintf(issuerManifest, w.Namespace, issuerAccount, strings.TrimSuffix(s.URL, "/"), w.Name, root)
	return []connect.Snippet{connect.NewSnippet("cert-manager", "cert-manager", "kubectl apply -f - <<'END'", manifest, "END")}
}
