package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/ssh"

	acmeserver "chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/enrol/devices"
	"chancery/feature/lineage"
	"chancery/internal/certfile"
	"chancery/ops/opsapi"
	"chancery/sshca"
	"chancery/sshca/sshapi"
	"chancery/test/fake/device"
	"chancery/test/kit/await"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// leak is a CA at which service accounts obtain one of everything.
type leak struct {
	*fleet
	ssh       sshDesk
	admin     string // the address of listen.admin
	responder *site.Responder
}

// haul is what one service account has obtained.
type haul struct {
	token      string
	renewed    *x509.Certificate // by the API, twice
	device     *x509.Certificate // by EST, renewed twice
	host       *ssh.Certificate  // renewed twice
	hostKey    ssh.Signer
	invitation api.Invitation  // unused
	accountKey acmeapi.Binding // reusable, and used once

	all []string // as "KIND ID"
}

func (h *haul) note(kind lineage.Kind, id string) { h.all = append(h.all, string(kind)+" "+id) }

func (l *leak) post(token, path string, body, into any) {
	l.T.Helper()
	_, err := l.API(l.web, token, "POST", path, body, into)
	l.Check(err)
}

func (l *leak) obtain(account string) *haul {
	h := &haul{token: l.Machine(account, "registration-officer").Token, hostKey: newSSHKey()}
	l.obtainCertificates(h, account+".example.org")
	l.obtainDevice(h, "device."+account+".example.org")
	l.obtainHost(h, "host."+account+".example.org")
	l.obtainACME(h, account+".localhost")

	l.post(h.token, "/api/v1/enrol/invitations", api.InvitationRequest{Names: []string{"later.example.org"}}, &h.invitation)
	h.note(devices.InvitationKind, h.invitation.ID)
	return h
}

func (l *leak) obtainCertificates(h *haul, name string) {
	var issued struct{ Certificate string }
	l.post(h.token, "/api/v1/certificates", members{"profile": "mtls", "csr": l.csr(name)}, &issued)
	h.renewed = parsePEM(issued.Certificate)
	h.note(lineage.CertificateKind, hexSerial(h.renewed))

	for range 2 {
		next, err := l.renew(h.renewed)
		l.Check(err)
		h.renewed = next
		h.note(lineage.CertificateKind, hexSerial(next))
	}
}

func parsePEM(text string) *x509.Certificate {
	return must1(x509.ParseCertificate(must1(certfile.Certificates([]byte(text)))[0]))
}

func (l *leak) csr(name string) string {
	return base64.StdEncoding.EncodeToString(device.CSR(l.key, x509.CertificateRequest{DNSNames: []string{name}}, ""))
}

func (l *leak) renew(old *x509.Certificate) (*x509.Certificate, error) {
	config := &tls.Config{RootCAs: certfile.Pool([]byte(l.Read("root.pem"))), ServerName: "localhost"}
	config.Certificates = []tls.Certificate{{Certificate: [][]byte{old.Raw}, PrivateKey: l.key}}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}

	body := must1(json.Marshal(members{"csr": l.csr(old.DNSNames[0])}))
	answer, err := client.Post("https://"+l.admin+"/api/v1/renew", "application/json", strings.NewReader(string(body)))
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()

	var got struct{ Certificate, Detail string }
	if err := json.NewDecoder(answer.Body).Decode(&got); err != nil || answer.StatusCode != http.StatusCreated {
		return nil, fmt.Errorf("%s: %s (%v)", answer.Status, got.Detail, err)
	}
	return parsePEM(got.Certificate), nil
}

func (l *leak) obtainDevice(h *haul, name string) {
	var i api.Invitation
	l.post(h.token, "/api/v1/enrol/invitations", api.InvitationRequest{Names: []string{name}}, &i)

	password := i.Password
	for range 3 {
		next, err := l.enrol("est", "default", password, h.device, device.Named(name))
		l.Check(err)
		h.device = next
		h.note(lineage.CertificateKind, hexSerial(next))
		password = ""
	}
}

func (l *leak) obtainHost(h *haul, name string) {
	var i api.Invitation
	l.post(h.token, sshapi.InviteHost.Path, sshapi.InvitationRequest{Names: []string{name}}, &i)
	h.host = must1(l.ssh.enrol(i.Password, h.hostKey))
	h.note(sshca.CertificateKind, sshca.Serial(h.host.Serial).String())

	for range 2 {
		h.host = must1(l.ssh.renew(h.host, h.hostKey))
		h.note(sshca.CertificateKind, sshca.Serial(h.host.Serial).String())
	}
}

func (l *leak) obtainACME(h *haul, name string) {
	l.post(h.token, "/api/v1/acme/eab", acmeapi.BindingRequest{Label: name, Reusable: true, Lifetime: 3600}, &h.accountKey)
	h.note(acmeserver.AccountKeyKind, h.accountKey.KID)

	client, account, err := l.register(h.accountKey)
	l.Check(err)
	h.note(acmeserver.AccountKind, account.URI[strings.LastIndex(account.URI, "/")+1:])

	chain, err := l.responder.Certificate(client, name, &x509.CertificateRequest{DNSNames: []string{name}})
	l.Check(err)
	h.note(lineage.CertificateKind, hexSerial(must1(x509.ParseCertificate(chain[0]))))
}

func (l *leak) register(key acmeapi.Binding) (*acme.Client, *acme.Account, error) {
	client := &acme.Client{Key: newECDSA(l.T), DirectoryURL: key.Directory, HTTPClient: l.web}
	binding := &acme.ExternalAccountBinding{KID: key.KID, Key: must1(base64.RawURLEncoding.DecodeString(key.Key))}
	account, err := client.Register(l.T.Context(), &acme.Account{ExternalAccountBinding: binding}, acme.AcceptTOS)
	return client, account, err
}

// finds checks what chancery trace lists.
func (l *leak) finds(want []string, args ...string) {
	l.T.Helper()
	var found opsapi.Descendants
	l.Check(json.Unmarshal([]byte(l.Command(0, append([]string{"trace", "--json"}, args...)...)), &found))

	var got []string
	for _, d := range slices.Concat(found.Descendants, found.Untraced) {
		got = append(got, string(d.Kind)+" "+d.ID)
	}
	slices.Sort(got)
	if want := slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		l.T.Errorf("trace %s found\n%q, want\n%q", args, got, want)
	}
}

func (l *leak) says(code int, want string, args ...string) {
	l.T.Helper()
	if out := l.Command(code, args...); !strings.Contains(out, want) {
		l.T.Errorf("%s printed %q, want %q", args, out, want)
	}
}

func (l *leak) wantError(err error, want string) {
	l.T.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		l.T.Errorf("got the error %v, want %q", err, want)
	}
}

func TestTraceAfterALeak(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	admin := ports.Addr(t)
	s := site.NewKMS(t, "", "listen:\n  admin: "+admin+"\n")
	l := &leak{fleet: newFleet(s), ssh: sshAt(s), admin: admin, responder: site.NewResponder(t, s.Challenge)}

	// One name begins with the other, and must not be taken for it.
	innocent := l.obtain("desk2")
	stolen := l.obtain("desk")

	t.Step("everything is found, and nothing else", func() {
		l.finds(stolen.all, "machine:desk")
		l.finds(innocent.all, "machine:desk2/*")
	})

	t.Step("a certificate, a host and an external account key have descendants of their own", func() {
		l.finds(stolen.all[0:3], "cert:"+hexSerial(stolen.renewed))
		l.finds(stolen.all[3:6], "cert:"+hexSerial(stolen.device))
		l.finds(stolen.all[6:9], "ssh:"+sshca.Serial(stolen.host.Serial).String())
		l.finds(stolen.all[9:12], "eab:"+stolen.accountKey.KID)
	})

	t.Step("the owner of the accounts has all of it", func() {
		out := l.Command(0, "trace", "admin-token")
		if got, want := strings.Count(out, "\n"), 1+2+len(stolen.all)+len(innocent.all); got != want {
			t.Errorf("got %d lines, want %d:\n%s", got, want, out)
		}
	})

	t.Step("a time leaves out what was obtained before", func() {
		l.finds(stolen.all, "machine:desk", "--since", "1h")

		var found opsapi.Descendants
		later := time.Now().Add(time.Minute).UTC().Format(time.RFC3339)
		_, err := l.API(l.web, l.Token(), "GET", "/api/v1/descendants?of=machine:desk&since="+later, nil, &found)
		if err != nil || len(found.Descendants) != 0 {
			t.Errorf("since %s: %v, %v; want nothing", later, found.Descendants, err)
		}
	})

	t.Step("a slip revokes nothing", func() {
		l.says(1, "never was", "trace", "machine:dsek")
		l.says(1, "machine:NAME", "trace", "desk")
		l.says(1, "whole renewal chain", "trace", "cert:"+hexSerial(stolen.device), "--since", "1h")
		l.says(1, "no such login", "trace", "login:k8s/wbe")
		l.says(1, "never was", "trace", "invitation:4f2a")
		l.says(2, "--since", "trace", "machine:desk", "--since", "", "--revoke", "--reason", "leaked", "--yes")
		l.says(1, "not listed", "trace", "invitation:00112233445566aa")
		l.says(2, "add --yes", "trace", "machine:desk", "--revoke")
		l.says(2, "nothing was revoked", "trace", "machine:desk", "--revoke", "--reason", "leaked")
		l.finds(stolen.all, "machine:desk")
	})

	t.Step("an older account that renews its own token is not taken for its owner's doing", func() {
		var made adminapi.ServiceAccount
		account := members{"name": "own", "roles": []string{"signer"}, "lifetime": 86400, "token_lifetime": 3600}
		l.post(l.Token(), "/api/v1/machines", account, &made)
		since := made.Created.Add(time.Second)
		await.Until(t, "the second of its creation is over", func() bool { return time.Now().After(since) })
		l.post(made.Token, "/api/v1/token/renew", members{}, new(json.RawMessage))

		var found opsapi.Descendants
		_, err := l.API(l.web, l.Token(), "GET", "/api/v1/descendants?of=admin-token&since="+since.UTC().Format(time.RFC3339), nil, &found)
		if err != nil || len(found.Descendants) != 0 || len(found.Untraced) != 1 {
			t.Errorf("got %+v, %v; want the account as untraced, and nothing else", found, err)
		}
	})

	t.Step("a pending request is traced, and ends with its service account", func() {
		ask := func(account, key string) (id string) {
			token := l.TempFile("token", l.Machine(account, "crypto-officer").Token)
			out := l.Command(5, "key", "create", key, "--purpose", "code", "--token-file", token)
			return regexp.MustCompile(`[0-9a-f]{16}`).FindString(out)
		}

		traced := ask("ops", "first")
		l.finds([]string{"request " + traced}, "machine:ops")
		l.says(0, "1 revoked", "trace", "machine:ops", "--revoke", "--reason", "leaked", "--yes")
		l.says(0, "cancelled", "approve", "show", traced)

		orphaned := ask("ops2", "second")
		l.Command(0, "service-account", "revoke", "ops2", "--reason", "leaked")
		l.Try(slices.Concat([]string{"approve", "sign", orphaned}, site.CommandLine{T: t, S: l.Site}.Officer("officer-1"))...)
		l.says(0, "made the request was revoked", "approve", "show", orphaned)
	})

	t.Step("what is unused ends with the account, also if its name is given again", func() {
		l.Command(0, "service-account", "revoke", "desk", "--reason", "leaked")
		l.Machine("desk", "registration-officer")

		_, err := l.enrol("est", "default", stolen.invitation.Password, nil, device.Named("later.example.org"))
		l.wantError(err, "became invalid when its creator lost access")
		_, _, err = l.register(stolen.accountKey)
		l.wantError(err, "became invalid when its creator lost access")
		l.says(0, "orphaned", "enrol", "invitations")
		l.says(0, "orphaned", "acme", "eab", "list")
	})

	t.Step("what is enrolled goes on renewing", func() {
		stolen.device = must1(l.enrol("est", "default", "", stolen.device, device.Named(stolen.device.DNSNames[0])))
		stolen.note(lineage.CertificateKind, hexSerial(stolen.device))
		l.finds(stolen.all, "machine:desk")
	})

	t.Step("one command revokes it all", func() {
		summary := fmt.Sprint(len(stolen.all), " revoked, 0 could not be")
		l.says(0, summary, "trace", "machine:desk", "--revoke", "--reason", "leaked", "--yes")
		l.finds(nil, "machine:desk")

		_, err := l.renew(stolen.renewed)
		l.wantError(err, "revoked")
		_, err = l.enrol("est", "default", "", stolen.device, device.Named(stolen.device.DNSNames[0]))
		l.wantError(err, "revoked")
		_, err = l.ssh.renew(stolen.host, stolen.hostKey)
		l.wantError(err, "revoked")

		l.finds(innocent.all, "machine:desk2")
		_, err = l.renew(innocent.renewed)
		l.Check(err)
	})

	t.Step("a requester at a mount cannot end another's account by revoking its own certificate", func() {
		l.PutInForce(map[string]string{
			"mounts/pki": `{"roles": {"app": {"profile": "mtls", "requesters": ["machine:pod/*"], "names": ["dns:*.example.org"]}}}`,
		})
		bound := string(certfile.PEM(innocent.renewed.Raw))
		account := members{"name": "bound", "roles": []string{"signer"}, "lifetime": 86400, "certificate": bound}
		l.post(l.Token(), "/api/v1/machines", account, new(json.RawMessage))

		pod := l.Machine("pod", "enroller").Token
		request := device.CSR(l.key, x509.CertificateRequest{DNSNames: []string{"pod.example.org"}}, "")
		csr := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: request}))
		signed := writeVault(l.web, l.URL(""), pod, "pki/sign/app", members{"csr": csr, "common_name": "pod.example.org"})
		l.Check(signed.failure())

		revoked := writeVault(l.web, l.URL(""), pod, "pki/revoke", members{"serial_number": signed.Data.Serial})
		l.wantError(revoked.failure(), "another service account")
	})

	t.Step("the key of a service account leads to all its certificates", func() {
		l.says(0, hexSerial(innocent.renewed), "trace", "machine:bound")
		l.says(0, "pod.example.org", "trace", "machine:bound")
	})

	t.Step("a certificate whose key logs an innocent account in is left to a person", func() {
		l.says(1, "its key logs in as machine:bound", "trace", "machine:pod", "--revoke", "--reason", "leaked", "--yes")
		l.says(0, "pod.example.org", "cert", "list", "acct:machine:pod/*", "state:good")
	})

	t.Step("the list and the status name an account that a revocation has stopped", func() {
		l.Command(0, "cert", "revoke", "0x"+hexSerial(innocent.renewed))
		l.says(0, "stopped", "service-account", "list")
		await.Until(t, "status names it", func() bool {
			out, _ := l.Try("status")
			return strings.Contains(out, "The service account bound has lost access: client certificate")
		})
	})
}
