package vault

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/sshca"
	"chancery/sshca/sshapi"
	"chancery/web/compat/gateway"
)

// sshRoutes are below the path of an SSH CA's signer.
var sshRoutes = []route{
	{methods: write, pattern: "sign/*", do: forSSH(sshCall.signKey)},
	{methods: read, pattern: "public_key", do: forSSH(sshCall.trustedKeys), public: true},
	{methods: read, pattern: "config/ca", do: forSSH(sshCall.currentKey)},
	{methods: []string{MethodList}, pattern: "roles", do: forSSH(sshCall.listRoles)},
	{methods: read, pattern: "roles/*", do: forSSH(sshCall.describeRole)},
	{methods: change, pattern: "roles/*", do: refuse(errSSHByPolicy)},
	{methods: change, pattern: "config/*", do: refuse(errSSHByPolicy)},
	{methods: write, pattern: "issue/*", do: refuse(errSSHIssue)},
	{methods: write, pattern: "creds/*", do: refuse(errSSHPassword)},
	{methods: write, pattern: "lookup", do: refuse(errSSHPassword)}, // vault ssh asks this if it is given no role
	{methods: write, pattern: "verify", do: refuse(errSSHPassword)},
}

var (
	errSSHByPolicy = kms.Refuse(refusal.Denied,
		"permission denied: officers decide on SSH CAs and their roles; use chancery connect default --for ssh")
	errSSHIssue    = kms.Refuse(refusal.Denied, "permission denied: no SSH keys are generated here; use ssh-keygen, and then sign/ROLE")
	errSSHPassword = kms.Refuse(refusal.Denied,
		"permission denied: there are no one-time passwords for SSH; use sign/ROLE, or vault ssh -mode=ca -role=ROLE")
)

// sshCall is a request for an SSH mount.
type sshCall struct {
	call   *call
	signer *sshca.Signer
}

func forSSH(do func(sshCall, context.Context) (any, error)) func(*call, context.Context) (any, error) {
	return func(c *call, ctx context.Context) (any, error) { return do(sshCall{call: c, signer: c.signer}, ctx) }
}

// sshMount describes a signer as the mount that it is to Vault's clients.
func sshMount(s *sshca.Signer) *mounts.Mount {
	return &mounts.Mount{Name: s.CA.Name + "_" + string(s.Type), Path: s.Path, Type: "ssh"}
}

func (c sshCall) requester() sshca.Caller { return sshca.Caller(c.call.enroller()) }

type sshRequest struct {
	PublicKey  text            `json:"public_key"`
	Principals list            `json:"valid_principals"`
	TTL        duration        `json:"ttl"`
	Type       text            `json:"cert_type"`
	Extensions map[string]text `json:"extensions"`
	Options    map[string]text `json:"critical_options"`
	KeyID      text            `json:"key_id"`
}

// readOrder reads the body of sign/ROLE.
func (c sshCall) readOrder() (none sshca.Order, err error) {
	in, err := decode[sshRequest](c.call)
	if err != nil {
		return none, err
	}

	switch {
	case sshca.Type(cmp.Or(in.Type, "user")) != c.signer.Type:
		return none, kms.Refuse(refusal.Invalid, "cert_type must be %s here; users and hosts have a mount each", c.signer.Type)
	case in.KeyID != "":
		return none, kms.Refuse(refusal.Invalid, "leave out key_id: it is always the requester, so that servers log who logged in")
	case in.PublicKey == "":
		return none, kms.Refuse(refusal.Invalid, "public_key is missing; send the content of a file like id_ed25519.pub")
	}

	key, err := sshapi.ReadKey([]byte(in.PublicKey))
	if err != nil {
		return none, kms.Refuse(refusal.Invalid, "public_key: %v", err)
	}

	return sshca.Order{
		Role: c.call.key, Key: key, Principals: in.Principals.split(), Lifetime: time.Duration(in.TTL),
		Extensions: optionTexts(in.Extensions), CriticalOptions: optionTexts(in.Options),
	}, nil
}

func optionTexts(options map[string]text) []string {
	plain := map[string]string{}
	for name, value := range options {
		plain[name] = string(value)
	}
	return sshca.OptionTexts(plain)
}

// dropForeignExtensions takes the extensions out of an order that its role lacks, with a warning. This cannot be an error: vault ssh
// always asks for five.
func (c sshCall) dropForeignExtensions(o *sshca.Order) {
	r := c.signer.Roles[o.Role]
	if r == nil {
		return
	}

	leftOut := slices.DeleteFunc(slices.Clone(o.Extensions), r.HasExtension)
	if len(leftOut) == 0 {
		return
	}

	// An empty list that is not nil asks for none.
	o.Extensions = slices.DeleteFunc(o.Extensions, func(asked string) bool { return !r.HasExtension(asked) })
	c.call.warnings = append(c.call.warnings,
		"role "+o.Role+" lacks these extensions, so they were left out: "+strings.Join(leftOut, ", "))
}

type signedKeyAnswer struct {
	Serial string `json:"serial_number"` // in hex, without separators
	Key    string `json:"signed_key"`
}

// signKey finishes even if the client hangs up, like [call.enrol].
func (c sshCall) signKey(context.Context) (any, error) {
	o, err := c.readOrder()
	if err != nil {
		return nil, err
	}

	c.dropForeignExtensions(&o)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.call.untimed), patience)
	defer cancel()

	cert, err := c.call.SSH.Sign(ctx, c.requester(), c.signer, o)
	if refused := refusal.As(err); refused != nil && refused.Code == refusal.NotAllowed && refused.Field == "" { // not a principal's fault
		return nil, kms.Refuse(refusal.Denied, "permission denied: %s", refused.Detail)
	}
	if err != nil {
		return nil, err
	}

	return signedKeyAnswer{Serial: strconv.FormatUint(cert.Serial, 16), Key: string(ssh.MarshalAuthorizedKey(cert.Certificate))}, nil
}

// trustedKeys has a line for each version of the key, as TrustedUserCAKeys takes them.
func (c sshCall) trustedKeys(ctx context.Context) (any, error) {
	keys, err := c.call.SSH.Trusted(ctx, c.signer)
	if err != nil {
		return nil, err
	}
	out := gateway.Raw{Status: http.StatusOK, ContentType: "text/plain"}
	for _, key := range keys {
		out.Body = append(out.Body, ssh.MarshalAuthorizedKey(key)...)
	}
	return out, nil
}

type sshKeyAnswer struct {
	Key string `json:"public_key"`
}

// currentKey has only the version that signs now: vault ssh makes one line of known_hosts from it.
func (c sshCall) currentKey(ctx context.Context) (any, error) {
	key, err := c.call.SSH.Current(ctx, c.signer)
	if err != nil {
		return nil, err
	}
	return sshKeyAnswer{Key: string(ssh.MarshalAuthorizedKey(key))}, nil
}

type sshRoleKind struct {
	KeyType string `json:"key_type"`
}

// signsKeys is the kind of every role. Vault's other kind gives passwords.
var signsKeys = sshRoleKind{KeyType: "ca"}

type sshRolesAnswer struct {
	Keys []string               `json:"keys"`
	Info map[string]sshRoleKind `json:"key_info"`
}

func (c sshCall) listRoles(context.Context) (any, error) {
	out := sshRolesAnswer{Info: map[string]sshRoleKind{}}
	for _, r := range c.signer.SortedRoles() {
		if r.VisibleTo(c.requester()) {
			out.Keys = append(out.Keys, r.Name)
			out.Info[r.Name] = signsKeys
		}
	}

	if out.Keys == nil {
		return nothing, nil
	}

	return out, nil
}

// sshRoleAnswer has the members of Vault that mean the same here, and then Chancery's.
type sshRoleAnswer struct {
	sshRoleKind
	Users  bool  `json:"allow_user_certificates"`
	Hosts  bool  `json:"allow_host_certificates"`
	TTL    int64 `json:"ttl"`
	MaxTTL int64 `json:"max_ttl"`

	Principals []string `json:"principals"`
	Extensions []string `json:"extensions"`
	Options    []string `json:"critical_options,omitempty"`
}

func (c sshCall) describeRole(context.Context) (any, error) {
	r := c.signer.Roles[c.call.key]
	if r == nil || !r.VisibleTo(c.requester()) {
		return nothing, nil
	}
	return sshRoleAnswer{
		sshRoleKind: signsKeys, Users: c.signer.Type == sshca.User, Hosts: c.signer.Type == sshca.Host,
		TTL: int64(r.TTL.Std() / time.Second), MaxTTL: int64(r.MaxTTL.Std() / time.Second),
		Principals: r.Principals, Extensions: r.Extensions, Options: r.CriticalOptions,
	}, nil
}

// signerMounts returns a mount for each signer of the SSH CAs, or none while their feature is off.
func (c *call) signerMounts(ctx context.Context) (all []*mounts.Mount, err error) {
	cas, err := c.SSH.CAs(ctx)
	if err != nil {
		return nil, err
	}
	if !c.Features.Has(feature.SSH) {
		return nil, nil
	}

	for _, ca := range cas {
		for _, signer := range ca.Signers() {
			all = append(all, sshMount(signer))
		}
	}
	return all, nil
}

// definedMount returns the mount of a policy that a path is in, or nil, and its signer if it is for SSH. Officers cannot give two of them
// one path, but a mount may have the path of the SSH CA of development.
func definedMount(ctx context.Context, b *gateway.Backend, path string) (m *mounts.Mount, signer *sshca.Signer, rest string, err error) {
	m, rest, err = b.Mounts.Find(ctx, path)
	if err != nil {
		return nil, nil, "", err
	}
	if m != nil {
		return m, nil, rest, nil
	}
	signer, rest, err = b.SSH.AtPath(ctx, path)
	if signer == nil {
		return nil, nil, "", err
	}
	return sshMount(signer), signer, rest, nil
}
