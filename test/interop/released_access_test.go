package interop

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/acme"
	gossh "golang.org/x/crypto/ssh"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/internal/certfile"
	"chancery/sshca/sshapi"
	"chancery/test/fake/device"
	"chancery/test/fake/idp"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/released"
)

// oldCredentials is the file of [credentials] in the folder of a CA. Releases before 0.3.0 have none.
const oldCredentials = "credentials.json"

// credentials are what the clients of a release hold. Short tokens are not among them, as an upgrade may end those.
type credentials struct {
	Recorded time.Time

	Account      string // the API token of the service account desk, which made the invitations
	Pod          string // a JWT for the login k8s
	BoundClient  keyed  // the client certificate of the service account bound
	Renewed      keyed  // has renewed itself twice
	Compromised  keyed  // is revoked, and its key is blocked
	Device       keyed  // was enrolled by EST
	Invitation   string // unused, for sw2.net.example
	ExternalKey  acme.ExternalAccountBinding
	Host         keyed  // was enrolled for SSH
	RevokedHost  keyed  // is revoked by its serial number
	RevokedUser  keyed  // is revoked by its key
	HostPassword string // unused, for new.net.example

	Escaped *escaped // from 0.5.0 on
}

// escaped are certificates that 0.5.0 left valid, and let renew, although their holders should have lost access.
type escaped struct {
	RenewalOfRevoked     keyed // its predecessor is revoked
	PredecessorOfRevoked keyed // its renewal is revoked
	OfCompromisedKey     keyed // another certificate of its key is revoked for keyCompromise
	PastChosenEnd        keyed // its predecessor was issued for two hours
	OfRevokedAccount     keyed // its predecessor was requested by a service account that is revoked
}

// keyed is a private key in PKCS #8 with its certificate: DER for X.509, or the line of an SSH certificate.
type keyed struct{ Key, Certificate []byte }

func newKeyed() keyed {
	key := must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	return keyed{Key: must1(x509.MarshalPKCS8PrivateKey(key))}
}

func (k keyed) signer() crypto.Signer { return must1(x509.ParsePKCS8PrivateKey(k.Key)).(crypto.Signer) }

func (k keyed) sshSigner() gossh.Signer { return must1(gossh.NewSignerFromSigner(k.signer())) }

func (k keyed) csr(name string) []byte { return device.CSR(k.signer(), device.Named(name, name), "") }

func (k keyed) csrPEM(name string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: k.csr(name)}))
}

// clients are the devices, hosts and programs of a CA that has all its listeners.
type clients struct {
	*site.KMS
	admin, programs, est string // addresses
}

// newClients gives a site that has not started yet the listeners that take client certificates.
func newClients(s *site.Site) clients {
	c := clients{KMS: &site.KMS{Site: s}, admin: ports.Addr(s.T), programs: ports.Addr(s.T), est: ports.Addr(s.T)}
	addSettings(s, s.OverlayFile, fmt.Sprintf("listen: {admin: '%s', programs: '%s', est: '%s'}\n", c.admin, c.programs, c.est))
	return c
}

func addSettings(s *site.Site, file, settings string) {
	s.T.Helper()
	if err := os.WriteFile(file, []byte(s.ReadFile(file)+settings), 0o600); err != nil {
		s.T.Fatal(err)
	}
}

// presenting returns a client with a certificate.
func (c clients) presenting(k keyed) *http.Client {
	client := c.Client()
	config := client.Transport.(*http.Transport).TLSClientConfig
	config.Certificates = []tls.Certificate{{Certificate: [][]byte{k.Certificate}, PrivateKey: k.signer()}}
	return client
}

// certify gets a client certificate for a key.
func (c clients) certify(k keyed, name string) (keyed, error) {
	return c.certifyWith(c.Token(), k, members{"csr": k.csrPEM(name), "profile": "tls-client"})
}

func (c clients) certifyWith(token string, k keyed, request members) (keyed, error) {
	var issued site.Issued
	if _, err := c.API(c.Client(), token, "POST", "/api/v1/certificates", request, &issued); err != nil {
		return k, err
	}

	k.Certificate = must1(certfile.Certificates([]byte(issued.Certificate)))[0]
	return k, nil
}

// renew has a certificate renew itself, with a new key.
func (c clients) renew(old keyed, name string) (keyed, error) {
	k := newKeyed()
	body := string(must1(json.Marshal(members{"csr": k.csrPEM(name)})))
	answer, err := c.presenting(old).Post("https://localhost"+port(c.admin)+"/api/v1/renew", "application/json", strings.NewReader(body))
	if err != nil {
		return k, err
	}
	defer answer.Body.Close()

	var got struct{ Certificate, Detail string }
	c.Check(json.NewDecoder(answer.Body).Decode(&got))
	if answer.StatusCode != http.StatusCreated {
		return k, fmt.Errorf("renewing %s: %s: %s", name, answer.Status, got.Detail)
	}

	k.Certificate = must1(certfile.Certificates([]byte(got.Certificate)))[0]
	return k, nil
}

func (c clients) estURL(operation string) string {
	return "https://localhost" + port(c.est) + "/.well-known/est/network/" + operation
}

// askSSH sends a request that is answered with an SSH certificate for a key.
func (c clients) askSSH(k keyed, token, path string, request any) (keyed, error) {
	var got sshapi.Certificate
	_, err := c.API(c.Client(), token, "POST", path, request, &got)
	k.Certificate = []byte(got.Certificate)
	return k, err
}

func (c clients) signUser(k keyed) (keyed, error) {
	request := sshapi.SignRequest{PublicKey: sshapi.Line(k.sshSigner().PublicKey())}
	return c.askSSH(k, c.Token(), "/api/v1/ssh/certificates", request)
}

func (c clients) enrolHost(password string) (keyed, error) {
	k := newKeyed()
	request := sshapi.EnrolRequest{Password: password, PublicKey: sshapi.Line(k.sshSigner().PublicKey())}
	return c.askSSH(k, "", "/api/v1/ssh/enrol", request)
}

func (c clients) renewHost(k keyed) (keyed, error) {
	now := c.Now()
	message := sshapi.RenewalMessage(must1(sshapi.ReadCertificate(k.Certificate)), now)
	proof := gossh.Marshal(must1(k.sshSigner().Sign(rand.Reader, message)))
	return c.askSSH(k, "", "/api/v1/ssh/renew", sshapi.RenewRequest{Certificate: string(k.Certificate), Time: now.Unix(), Signature: proof})
}

// invite returns the password of a new invitation.
func (c clients) invite(token, path string, request any) string {
	var invitation api.Invitation
	must1(c.API(c.Client(), token, "POST", path, request, &invitation))
	return invitation.Password
}

func (c clients) inviteDevice(token, name string) string {
	return c.invite(token, "/api/v1/enrol/invitations", api.InvitationRequest{Provisioner: "network", Names: []string{name}})
}

func (c clients) inviteHost(token, name string) string {
	return c.invite(token, "/api/v1/ssh/invitations", sshapi.InvitationRequest{Names: []string{name}})
}

// handOutCredentials sets up logins, devices and SSH, and leaves what their clients hold in the folder.
func (c clients) handOutCredentials() {
	c.T.Helper()
	held := credentials{Account: c.Machine("desk", "registration-officer").Token}
	c.handOutLogins(&held)
	c.handOutCertificates(&held)
	held.Escaped = c.handOutEscaped()
	c.handOutToDevices(&held)
	c.handOutSSH(&held)

	held.Recorded = c.Now()
	write(c.T, c.Dir, oldCredentials, must1(json.Marshal(held)))
}

func (c clients) handOutLogins(held *credentials) {
	const audience = "https://ca.example"
	cluster := idp.New(c.T)
	cluster.Claims = idp.Pod(audience, "shop", "api")
	cluster.Claims["exp"] = c.Now().AddDate(0, 0, 1).Unix()
	held.Pod = cluster.Token()

	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(cluster.Key.Public()))})
	c.PutInForce(map[string]string{
		"logins/k8s": fmt.Sprintf(`{"method": "kubernetes", "issuer": %q, "keys": [%q], "audiences": [%q],
			"roles": {"web": {"namespaces": ["shop"], "service_accounts": ["*"]}}}`, cluster.URL, public, audience),
		"mounts/pki": `{"roles": {"web": {"requesters": ["login:k8s/web/*"], "names": ["dns:*.{namespace}.svc"]}}}`,
	})

	held.BoundClient = must1(c.certify(newKeyed(), "bound.example"))
	file := c.TempFile("bound.pem", string(certfile.PEM(held.BoundClient.Certificate)))
	c.Command(0, "service-account", "add-certificate", "bound", "--cert", file, "--role", "enroller")
}

func (c clients) handOutCertificates(held *credentials) {
	held.Renewed = must1(c.certify(newKeyed(), "renewed.example"))
	for range 2 {
		held.Renewed = must1(c.renew(held.Renewed, "renewed.example"))
	}

	held.Compromised = must1(c.certify(newKeyed(), "compromised.example"))
	file := c.TempFile("compromised.pem", string(certfile.PEM(held.Compromised.Certificate)))
	c.Command(0, "cert", "revoke", file, "--cause", "keyCompromise")

	held.ExternalKey = c.newExternalKey("partner")
}

func (c clients) handOutEscaped() *escaped {
	var e escaped
	revoke := func(k keyed, cause string) {
		c.Command(0, "cert", "revoke", c.TempFile("revoked.pem", string(certfile.PEM(k.Certificate))), "--cause", cause)
	}

	first := must1(c.certify(newKeyed(), "partner.example"))
	e.RenewalOfRevoked = must1(c.renew(first, "partner.example"))
	revoke(first, "cessationOfOperation")

	e.PredecessorOfRevoked = must1(c.certify(newKeyed(), "supplier.example"))
	revoke(must1(c.renew(e.PredecessorOfRevoked, "supplier.example")), "privilegeWithdrawn")

	stolen := must1(c.certify(newKeyed(), "stolen.example"))
	e.OfCompromisedKey = must1(c.certify(stolen, "twin.example"))
	revoke(stolen, "keyCompromise")

	k := newKeyed()
	end := c.Now().Add(2 * time.Hour).UTC().Format(time.RFC3339)
	first = must1(c.certifyWith(c.Token(), k, members{"csr": k.csrPEM("contractor.example"), "profile": "tls-client", "not_after": end}))
	e.PastChosenEnd = must1(c.renew(first, "contractor.example"))

	k = newKeyed()
	leaked := c.Machine("leaked", "registration-officer").Token
	first = must1(c.certifyWith(leaked, k, members{"csr": k.csrPEM("thief.example"), "profile": "tls-client"}))
	e.OfRevokedAccount = must1(c.renew(first, "thief.example"))
	c.Command(0, "service-account", "revoke", "leaked", "--reason", "its token has leaked")
	return &e
}

func (c clients) newExternalKey(name string) acme.ExternalAccountBinding {
	var external struct {
		KID string
		Key string `json:"hmac_key"`
	}
	c.Check(json.Unmarshal([]byte(c.Command(0, "acme", "eab", "create", name, "--json")), &external))
	return acme.ExternalAccountBinding{KID: external.KID, Key: must1(base64.RawURLEncoding.DecodeString(external.Key))}
}

func (c clients) handOutToDevices(held *credentials) {
	c.Decided("connect", "network", "--for", "devices", "--domains", "net.example")
	invite := func(name string) string { return c.inviteDevice(held.Account, name) }

	// SCEP, by which the device is to renew too, needs RSA.
	held.Device.Key = must1(x509.MarshalPKCS8PrivateKey(must1(rsa.GenerateKey(rand.Reader, 2048))))
	enrolled := must1(device.EST(c.Client(), c.estURL("simpleenroll"), invite("sw1.net.example"), held.Device.csr("sw1.net.example")))
	held.Device.Certificate = enrolled.Raw
	held.Invitation = invite("sw2.net.example")
}

func (c clients) handOutSSH(held *credentials) {
	const policy = `{"users": {"roles": {"default": {"requesters": ["*"], "principals": ["jane"]}}},
		"hosts": {"roles": {"default": {"principals": ["dns:*.net.example"]}}}}`
	c.Decided("connect", "default", "--for", "ssh", "--file", c.TempFile("ssh.json", policy))
	invite := func(name string) string { return c.inviteHost(held.Account, name) }

	held.Host = must1(c.enrolHost(invite("web.net.example")))
	held.HostPassword = invite("new.net.example")

	held.RevokedHost = must1(c.enrolHost(invite("lost.net.example")))
	c.Command(0, "ssh", "revoke", fmt.Sprint(must1(sshapi.ReadCertificate(held.RevokedHost.Certificate)).Serial))

	held.RevokedUser = must1(c.signUser(newKeyed()))
	c.Command(0, "ssh", "revoke", "--key", gossh.FingerprintSHA256(held.RevokedUser.sshSigner().PublicKey()))
}

// TestReleasedCredentials has the clients of each release come back to today's program. Its clock is set to an hour after the
// recording, so that no credential has expired, however old the release is. Then the CA moves behind a signer, and they come again.
func TestReleasedCredentials(t *testing.T) {
	t.Parallel()
	if released.Recording() != "" {
		t.Skip("there is nothing to compare yet")
	}

	for _, release := range released.All(t) {
		files := program.Must(t, nil, "tar", "-tzf", filepath.Join(released.Dir(t, release), oldFolder))
		if !strings.Contains(files, oldCredentials) {
			continue
		}

		t.Run(release+"/sqlite", func(t *testing.T) {
			s := site.New(t)
			unpackOld(t, release, oldFolder, s.Dir)
			clientsComeBack(t, s)
		})
		t.Run(release+"/postgres", func(t *testing.T) {
			cluster := pgcluster.New(t)
			s := site.NewOn(t, cluster.Database())
			unpackOld(t, release, oldPostgres, s.Dir)
			cluster.Restore(s.DatabaseURL, filepath.Join(s.Dir, "dump"))
			clientsComeBack(t, s)
		})
	}
}

func clientsComeBack(whole *testing.T, s *site.Site) {
	t := story.Of(whole)
	s.T = t
	c := newClients(s)
	var held credentials
	c.Check(json.Unmarshal([]byte(s.Read(oldCredentials)), &held))

	addSettings(s, s.OverlayFile, archiveAtOnce)
	s.UseMovableClock()
	s.SetClock(held.Recorded.Add(time.Hour))
	s.Start()

	t.Step("programs log in", func() { c.logInAgain(held) })
	t.Step("certificates renew, and a blocked key stays so", func() { c.useCertificates(held) })
	if held.Escaped != nil {
		t.Step("status lists what has escaped a revocation, and one command revokes it", func() { c.findsEscaped(held.Escaped) })
	}
	t.Step("devices enrol and renew", func() { c.useDevices(held) })
	t.Step("SSH hosts enrol and renew, and revocations hold", func() { c.useSSH(held) })
	t.Step("the officers approve the ceilings that the old policies need", s.ApproveSigningLimits)
	t.Step("the archive is read and continued", func() { continuesArchive(c.KMS) })
	if site.CanHaveSigner(t) {
		t.Step("all clients are served behind a signer", func() { c.comeBackBehindSigner(held) })
	}
}

// comeBackBehindSigner moves a stopped CA over. The credentials that work only once are spent, so it hands out new ones.
func (c clients) comeBackBehindSigner(held credentials) {
	c.MoveBehindSigner()
	c.Start()
	held.ExternalKey = c.newExternalKey("later-partner")
	held.Invitation = c.inviteDevice(held.Account, "sw2.net.example")
	held.HostPassword = c.inviteHost(held.Account, "new.net.example")

	c.logInAgain(held)
	c.useCertificates(held)
	c.useDevices(held)
	c.useSSH(held)
	c.OneOrder()

	c.Stop()
	c.Command(0, "audit", "verify")
}

func (c clients) works(what string, err error) {
	c.T.Helper()
	if err != nil {
		c.T.Errorf("%s: %v, want it to work", what, err)
	}
}

func (c clients) isRefused(what string, err error, reason string) {
	c.T.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) {
		c.T.Errorf("%s: %v, want a refusal with %q", what, err, reason)
	}
}

func (c clients) logInAgain(held credentials) {
	approveRequestsOfUpgrade(c.Site)
	stranger := site.KMSClient{T: c.T, HTTP: c.Client(), Base: c.URL("")}

	pod := stranger
	pod.Token = stranger.Do("auth/k8s/login", members{"role": "web", "jwt": held.Pod}).Auth.Token
	_, err := pod.Send("pki/sign/web", members{"csr": newKeyed().csrPEM("api.shop.svc")})
	c.works("the pod's request to the mount", err)

	_, err = stranger.Send("auth/approle/login", members{"role_id": "desk", "secret_id": held.Account})
	c.works("the login by API token", err)

	bound := site.KMSClient{T: c.T, HTTP: c.presenting(held.BoundClient), Base: "https://localhost" + port(c.programs)}
	_, err = bound.Send("auth/cert/login", members{"name": "bound"})
	c.works("the login by certificate", err)
}

// approveRequestsOfUpgrade has the officers approve what the new version has asked them for at its start.
func approveRequestsOfUpgrade(s *site.Site) {
	var pending adminapi.ApprovalList
	must1(s.API(s.Client(), s.Token(), "GET", "/api/v1/approvals?state=pending", nil, &pending))
	for _, request := range pending.Approvals {
		s.Approve(request.ID)
	}
}

func (c clients) useCertificates(held credentials) {
	_, err := c.renew(held.Renewed, "renewed.example")
	c.works("the third renewal", err)

	_, err = c.certify(held.Compromised, "again.example")
	c.isRefused("a certificate for the compromised key", err, "blocked")

	partner := &acme.Client{Key: newKeyed().signer(), DirectoryURL: c.URL("/acme/directory"), HTTPClient: c.Client()}
	_, err = partner.Register(c.T.Context(), &acme.Account{ExternalAccountBinding: &held.ExternalKey}, acme.AcceptTOS)
	c.works("the external account key", err)
}

func (c clients) useDevices(held credentials) {
	_, err := device.EST(c.Client(), c.estURL("simpleenroll"), held.Invitation, newKeyed().csr("sw2.net.example"))
	c.works("the unused invitation", err)

	request := held.Device.csr("sw1.net.example")
	_, err = device.EST(c.presenting(held.Device), c.estURL("simplereenroll"), "", request)
	c.works("the renewal by EST", err)

	url := "http://" + c.HTTP + "/scep/network"
	const renewalReq = "17" // RFC 8894 §3.2.1.2
	scep := device.SCEP{
		RA: must1(device.RA(c.Client(), url)), Key: held.Device.signer().(*rsa.PrivateKey), Cert: held.Device.Certificate, Type: renewalReq,
	}
	_, err = scep.Post(c.Client(), url, scep.Message(request))
	c.works("the renewal by SCEP", err)
}

func (c clients) useSSH(held credentials) {
	_, err := c.signUser(newKeyed())
	c.works("a user's certificate", err)

	_, err = c.enrolHost(held.HostPassword)
	c.works("the unused invitation", err)

	_, err = c.renewHost(held.Host)
	c.works("the host's renewal", err)

	_, err = c.renewHost(held.RevokedHost)
	c.isRefused("the revoked host's renewal", err, "revoked")

	_, err = c.signUser(held.RevokedUser)
	c.isRefused("a certificate for the revoked key", err, "revoked")
}
