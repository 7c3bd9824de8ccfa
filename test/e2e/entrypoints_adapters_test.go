package e2e

import (
	"bytes"
	"crypto"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"mime/multipart"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api"
	"chancery/internal/certfile"
	"chancery/internal/p11object"
	"chancery/kms"
	"chancery/sshca/sshapi"
	"chancery/test/fake/device"
	"chancery/test/fake/idp"
	"chancery/test/kit/await"
	"chancery/test/kit/site"
)

// entryPoint is one way to get a certificate, a token, a signature or the use of an encryption key.
type entryPoint struct {
	name     string
	equip    func(*visit) error // obtains the credential for two requests; nil: the caller's token is all it takes
	knock    func(*visit) error // makes one request
	needsRSA bool
}

// column is a group of entry points, for the table. A single entry point is a column too.
type column []*entryPoint

func single(d entryPoint) column { return column{&d} }

var (
	restAPI         = single(entryPoint{name: "REST", knock: issueByREST})
	cfssl           = single(entryPoint{name: "cfssl sign", knock: issueByCfssl})
	cfsslAuth       = single(entryPoint{name: "cfssl authsign", knock: issueByCfsslAuth})
	restEntryPoints = slices.Concat(restAPI, cfssl, cfsslAuth)

	acmeAccount     = single(entryPoint{name: "ACME account", equip: registerWithACME, knock: orderByACME})
	acmeExternalKey = single(entryPoint{name: "ACME external account key", equip: getExternalKeys, knock: registerAndOrder})
	acmeEntryPoints = slices.Concat(acmeAccount, acmeExternalKey)

	vaultRole = single(entryPoint{name: "Vault PKI role", knock: issueByVault})
	vaultCA   = single(entryPoint{name: "Vault PKI intermediate", knock: issueCAByVault})
	vaultPKI  = slices.Concat(vaultRole, vaultCA)

	estInvitation     = single(entryPoint{name: "EST invitation", equip: inviteDevice, knock: enrolByEST})
	estAccount        = single(entryPoint{name: "EST service account", knock: enrolByESTAccount})
	estManufacturer   = single(entryPoint{name: "EST manufacturer", equip: manufacture, knock: enrolByManufacturer})
	estRenewal        = single(entryPoint{name: "EST renewal", equip: enrolDevice, knock: renewByEST})
	scepInvitation    = single(entryPoint{name: "SCEP invitation", equip: inviteDevice, knock: enrolBySCEP, needsRSA: true})
	scepRenewal       = single(entryPoint{name: "SCEP renewal", equip: enrolDevice, knock: renewBySCEP, needsRSA: true})
	invitedDevices    = slices.Concat(estInvitation, scepInvitation)
	renewingDevices   = slices.Concat(estRenewal, scepRenewal)
	deviceEntryPoints = slices.Concat(invitedDevices, estAccount, estManufacturer, renewingDevices)

	selfRenewal = single(entryPoint{name: "renew", equip: getOwnCertificate, knock: renewItself})

	sshAPI         = single(entryPoint{name: "SSH REST", knock: signSSHByREST})
	sshVault       = single(entryPoint{name: "SSH Vault", knock: signSSHByVault})
	sshInvitation  = single(entryPoint{name: "SSH invitation", equip: inviteHost, knock: enrolHost})
	sshRenewal     = single(entryPoint{name: "SSH renewal", equip: enrolHostAhead, knock: renewHost})
	sshUsers       = slices.Concat(sshAPI, sshVault)
	sshEntryPoints = slices.Concat(sshUsers, sshInvitation, sshRenewal)

	// A login succeeds if its token then signs a file.
	podLogin          = single(entryPoint{name: "login of a pod", knock: logInAsPod})
	buildLogin        = single(entryPoint{name: "login of a build", knock: logInAsBuild})
	appRoleLogin      = single(entryPoint{name: "login by AppRole", knock: logInByAppRole})
	childToken        = single(entryPoint{name: "child token", knock: createChildToken})
	personLogin       = single(entryPoint{name: "chancery login", equip: logInAtCommandLine, knock: signFile})
	certificateLogin  = single(entryPoint{name: "login by certificate", equip: bindCertificate, knock: logInByCertificate})
	spareLogin        = single(entryPoint{name: "login by a spare certificate", equip: bindCertificate, knock: logInBySpare})
	adminListener     = single(entryPoint{name: "listen.admin", equip: bindCertificate, knock: signAtAdminListener})
	spareAtAdmin      = single(entryPoint{name: "listen.admin with a spare certificate", equip: bindCertificate, knock: signWithSpare})
	certificateLogins = slices.Concat(certificateLogin, spareLogin, adminListener, spareAtAdmin)
	loginEntryPoints  = slices.Concat(podLogin, buildLogin, appRoleLogin, childToken, personLogin, certificateLogins)

	kmsREST        = single(entryPoint{name: "KMS REST", knock: sealByREST})
	kmsTransit     = single(entryPoint{name: "KMS Vault transit", knock: sealByVault})
	kmsAWS         = single(entryPoint{name: "KMS AWS", equip: getAccessKey, knock: sealByAWS})
	kmsXKS         = single(entryPoint{name: "KMS XKS", equip: getAccessKey, knock: sealByXKS})
	kmsObjects     = single(entryPoint{name: "KMS PKCS #11 objects", knock: useObject})
	kmsDerived     = single(entryPoint{name: "KMS derived keys", knock: fetchDerivedKey})
	kmsCPIX        = single(entryPoint{name: "KMS CPIX", knock: fetchContentKey})
	kmsEntryPoints = slices.Concat(kmsREST, kmsTransit, kmsAWS, kmsXKS, kmsObjects, kmsDerived, kmsCPIX)

	signingUpload      = single(entryPoint{name: "signing by upload", knock: signFile})
	signingVault       = single(entryPoint{name: "signing by Vault", knock: signByVault})
	signingAWS         = single(entryPoint{name: "signing by AWS", equip: getAccessKey, knock: signByAWS})
	signingEntryPoints = slices.Concat(signingUpload, signingVault, signingAWS)

	consoleIssue       = single(entryPoint{name: "console certificate", equip: signInToConsole, knock: issueInConsole})
	consoleSign        = single(entryPoint{name: "console signature", equip: signInToConsole, knock: signInConsole})
	consoleEncrypt     = single(entryPoint{name: "console encryption", equip: signInToConsole, knock: encryptInConsole})
	consoleEntryPoints = slices.Concat(consoleIssue, consoleSign, consoleEncrypt)
)

// --- REST and cfssl

func (v *visit) certify(key crypto.Signer, token, profile string) (*x509.Certificate, error) {
	var got site.Issued
	if err := v.post(token, "/api/v1/certificates", members{"csr": v.csrPEM(key), "profile": profile}, &got); err != nil {
		return nil, err
	}
	return firstCertificate(got.Certificate), nil
}

func issueByREST(v *visit) (err error) {
	v.issued, err = v.certify(v.key, v.token, v.profile)
	return err
}

func (v *visit) askCfssl(token, operation string, request any) error {
	var got struct{ Result struct{ Certificate string } }
	if err := v.post(token, "/api/v1/cfssl/"+operation, request, &got); err != nil {
		return err
	}
	v.issued = firstCertificate(got.Result.Certificate)
	return nil
}

func (v *visit) cfsslRequest() members {
	return members{"certificate_request": v.csrPEM(v.key), "profile": v.profile}
}

func issueByCfssl(v *visit) error { return v.askCfssl(v.token, "sign", v.cfsslRequest()) }

func issueByCfsslAuth(v *visit) error {
	request := must1(json.Marshal(v.cfsslRequest()))
	mac := hmac.New(sha256.New, must1(admin.MACKey(v.token)))
	mac.Write(request)
	return v.askCfssl("", "authsign", members{"request": request, "token": mac.Sum(nil)})
}

// --- ACME. The names are preapproved, as no rule of the table is about challenges.

func getExternalKeys(v *visit) error {
	for range 2 {
		var got struct {
			KID string
			Key string `json:"hmac_key"`
		}
		request := members{"provisioner": "doors", "group": "ours", "lifetime": 3600}
		if err := v.post(v.inviter, "/api/v1/acme/eab", request, &got); err != nil {
			return err
		}

		key := must1(base64.RawURLEncoding.DecodeString(got.Key))
		v.externalKeys = append(v.externalKeys, &acme.ExternalAccountBinding{KID: got.KID, Key: key})
	}

	return nil
}

func (v *visit) register(key crypto.Signer) error {
	v.acme = &acme.Client{Key: key, DirectoryURL: v.ca.front.URL("/acme/doors/directory"), HTTPClient: v.ca.web}
	v.acme.RetryBackoff = func(int, *http.Request, *http.Response) time.Duration { return 0 } // no retries

	binding := v.externalKeys[0]
	v.externalKeys = v.externalKeys[1:]
	_, err := v.acme.Register(v.ca.t.Context(), &acme.Account{ExternalAccountBinding: binding}, acme.AcceptTOS)
	return err
}

func registerWithACME(v *visit) error {
	if err := getExternalKeys(v); err != nil {
		return err
	}
	return v.register(v.holder)
}

func registerAndOrder(v *visit) error {
	if err := v.register(v.newKey()); err != nil {
		return err
	}
	return orderByACME(v)
}

func orderByACME(v *visit) error {
	ctx := v.ca.t.Context()
	order, err := v.acme.AuthorizeOrder(ctx, acme.DomainIDs(v.host))
	if err != nil {
		return err
	}

	chain, _, err := v.acme.CreateOrderCert(ctx, order.FinalizeURL, v.csr(v.key, ""), false)
	if err != nil {
		return err
	}
	v.issued = must1(x509.ParseCertificate(chain[0]))
	return nil
}

// --- Vault's PKI

func (v *visit) askMount(path string) error {
	var got vaultAnswer
	if err := v.post(v.token, path, members{"csr": v.csrPEM(v.key)}, &got); err != nil {
		return err
	}
	v.issued = got.certificate()
	return nil
}

func issueByVault(v *visit) error { return v.askMount("/v1/pki/sign/web") }

func issueCAByVault(v *visit) error { return v.askMount("/v1/mesh/root/sign-intermediate") }

// --- EST and SCEP

func (v *visit) getInvitations(path string, request any) error {
	for range 2 {
		var got api.Invitation
		if err := v.post(v.inviter, path, request, &got); err != nil {
			return err
		}
		v.passwords = append(v.passwords, got.Password)
	}
	return nil
}

func (v *visit) nextPassword() string {
	password := v.passwords[0]
	v.passwords = v.passwords[1:]
	return password
}

func inviteDevice(v *visit) error {
	return v.getInvitations("/api/v1/enrol/invitations", api.InvitationRequest{Provisioner: "doors", Names: []string{v.host}})
}

func (v *visit) askEST(client *http.Client, operation, password string, key crypto.Signer) (err error) {
	v.issued, err = device.EST(client, urlAt(v.ca.listeners.est, "/.well-known/est/doors/"+operation), password, v.csr(key, ""))
	return err
}

func enrolByEST(v *visit) error { return v.askEST(v.ca.web, "simpleenroll", v.nextPassword(), v.key) }

func enrolByESTAccount(v *visit) error { return v.askEST(v.ca.web, "simpleenroll", v.token, v.key) }

func manufacture(v *visit) (err error) {
	maker := v.ca.manufacturer
	serial, _, _ := strings.Cut(v.host, ".")
	template := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{SerialNumber: serial}, NotAfter: maker.root.NotAfter}
	der := must1(x509.CreateCertificate(rand.Reader, template, maker.root, v.holder.Public(), maker.key))
	v.certificate, err = x509.ParseCertificate(der)
	return err
}

func enrolByManufacturer(v *visit) error {
	return v.askEST(v.presenting(v.certificate), "simpleenroll", "", v.key)
}

func enrolDevice(v *visit) error {
	if err := inviteDevice(v); err != nil {
		return err
	}

	err := v.askEST(v.ca.web, "simpleenroll", v.nextPassword(), v.holder)
	v.certificate = v.issued
	return err
}

func renewByEST(v *visit) error {
	return v.askEST(v.presenting(v.certificate), "simplereenroll", "", v.key)
}

func (v *visit) askSCEP(client device.SCEP, challenge string) (err error) {
	url := "http://" + v.ca.listeners.http + "/scep/doors"
	client.RA, err = device.RA(v.ca.web, url)
	if err != nil {
		return err
	}
	v.issued, err = client.Post(v.ca.web, url, client.Message(v.csr(v.key, challenge)))
	return err
}

func enrolBySCEP(v *visit) error {
	return v.askSCEP(device.SCEP{Key: v.key.(*rsa.PrivateKey)}, v.nextPassword())
}

func renewBySCEP(v *visit) error {
	const renewalReq = "17" // RFC 8894 §3.2.1.2
	return v.askSCEP(device.SCEP{Key: v.holder.(*rsa.PrivateKey), Cert: v.certificate.Raw, Type: renewalReq}, "")
}

// --- Renewal by the old certificate

func getOwnCertificate(v *visit) (err error) {
	v.certificate, err = v.certify(v.holder, v.token, v.profile)
	return err
}

func renewItself(v *visit) error {
	body := must1(json.Marshal(members{"csr": v.csrPEM(v.key)}))
	request := newPost(urlAt(v.ca.listeners.admin, "/api/v1/renew"), "", "application/json", body)
	var got site.Issued
	if err := send(v.presenting(v.certificate), request, &got); err != nil {
		return err
	}
	v.issued = firstCertificate(got.Certificate)
	return nil
}

// --- SSH

func sshLine(key crypto.Signer) string { return sshapi.Line(sshSigner(key).PublicKey()) }

func (v *visit) askSSH(token, path string, request any) (err error) {
	var got sshapi.Certificate
	if err := v.post(token, path, request, &got); err != nil {
		return err
	}
	v.issuedSSH, err = sshapi.ReadCertificate([]byte(got.Certificate))
	return err
}

func signSSHByREST(v *visit) error {
	return v.askSSH(v.token, sshapi.SignKey.Path, sshapi.SignRequest{PublicKey: sshLine(v.key), Principals: []string{v.principal}})
}

func signSSHByVault(v *visit) (err error) {
	var got struct {
		Data struct {
			Certificate string `json:"signed_key"`
		}
	}

	request := members{"public_key": sshLine(v.key), "valid_principals": v.principal}
	if err := v.post(v.token, "/v1/ssh/sign/default", request, &got); err != nil {
		return err
	}

	v.issuedSSH, err = sshapi.ReadCertificate([]byte(got.Data.Certificate))
	return err
}

func inviteHost(v *visit) error {
	return v.getInvitations(sshapi.InviteHost.Path, sshapi.InvitationRequest{Names: []string{v.host}})
}

func enrolHost(v *visit) error {
	return v.askSSH("", sshapi.EnrolHost.Path, sshapi.EnrolRequest{Password: v.nextPassword(), PublicKey: sshLine(v.key)})
}

func enrolHostAhead(v *visit) error {
	if err := inviteHost(v); err != nil {
		return err
	}

	v.key = v.holder // a host renews for the key that it has
	err := enrolHost(v)
	v.sshCertificate = v.issuedSSH
	return err
}

func renewHost(v *visit) error {
	now := time.Now()
	proof := must1(sshSigner(v.holder).Sign(rand.Reader, sshapi.RenewalMessage(v.sshCertificate, now)))
	request := sshapi.RenewRequest{Certificate: sshapi.Line(v.sshCertificate), Time: now.Unix(), Signature: ssh.Marshal(proof)}
	return v.askSSH("", sshapi.RenewHost.Path, request)
}

// --- Logins

// shortToken returns the token that a path of Vault's API answers with.
func (v *visit) shortToken(token, path string, request members) (string, error) {
	var got vaultAnswer
	err := v.post(token, "/v1/auth/"+path, request, &got)
	return got.Auth.Token, err
}

func (v *visit) logInAndSign(token, path string, request members) error {
	short, err := v.shortToken(token, path, request)
	if err != nil {
		return err
	}
	return v.signFileWith(short)
}

func logInAsPod(v *visit) error {
	v.ca.provider.Claims = idp.Pod(podAudience, "shop", "api")
	return v.logInAndSign("", "k8s/login", members{"role": v.name, "jwt": v.ca.provider.Token()})
}

func logInAsBuild(v *visit) error {
	v.ca.provider.Claims = members{"aud": podAudience, "sub": v.name}
	form := url.Values{
		"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:jwt"},
		"subject_token":      {v.ca.provider.Token()},
	}

	var got struct {
		Token string `json:"access_token"`
	}
	request := newPost(v.ca.front.URL("/api/v1/token"), "", "application/x-www-form-urlencoded", []byte(form.Encode()))
	if err := send(v.ca.web, request, &got); err != nil {
		return err
	}

	return v.signFileWith(got.Token)
}

func (v *visit) appRole() members { return members{"role_id": v.name, "secret_id": v.token} }

func logInByAppRole(v *visit) error { return v.logInAndSign("", "approle/login", v.appRole()) }

func createChildToken(v *visit) error { return v.logInAndSign(v.token, "token/create", members{}) }

// startLogin does what chancery login does first. The token works once the code is confirmed.
func (v *visit) startLogin() (token, code string, err error) {
	token = "chl_" + rand.Text()
	var got api.LoginCode
	err = v.post("", "/api/v1/logins", members{"token_sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(token)))}, &got)
	return token, got.Code, err
}

// logInAtCommandLine replaces the token of the service account by that of the person.
func logInAtCommandLine(v *visit) (err error) {
	var code string
	await.Until(v.ca.t, "the rate of logins allows another", func() bool {
		v.token, code, err = v.startLogin()
		return err == nil || !strings.Contains(err.Error(), "too many logins")
	})
	if err != nil {
		return err
	}

	if err := v.person.signIn(); err != nil {
		return err
	}
	return v.person.confirmLogin(code)
}

// bindCertificate creates a service account like the caller's that has a client certificate in place of a token.
func bindCertificate(v *visit) (err error) {
	for _, into := range []**x509.Certificate{&v.certificate, &v.spare} {
		*into, err = v.certify(v.holder, v.ca.S.Token(), "tls-client")
		if err != nil {
			return err
		}
	}

	v.boundAccount = "bound-" + strings.Split(v.host, ".")[0]
	file := v.ca.Write("bound.pem", string(certfile.PEM(v.certificate.Raw)))
	v.ca.createAccount(v.caller, "add-certificate", v.boundAccount, "--cert", file)
	return nil
}

func (v *visit) logInWith(certificate *x509.Certificate) error {
	var got vaultAnswer
	request := newPost(urlAt(v.ca.listeners.programs, "/v1/auth/cert/login"), "", "application/json", []byte("{}"))
	if err := send(v.presenting(certificate), request, &got); err != nil {
		return err
	}
	return v.signFileWith(got.Auth.Token)
}

func logInByCertificate(v *visit) error { return v.logInWith(v.certificate) }

func logInBySpare(v *visit) error { return v.logInWith(v.spare) }

func signAtAdminListener(v *visit) error {
	return send(v.presenting(v.certificate), upload(v.ca.listeners.admin, ""), nil)
}

func signWithSpare(v *visit) error {
	return send(v.presenting(v.spare), upload(v.ca.listeners.admin, ""), nil)
}

// --- Encryption. The entry points that know no tenant keys use the key of their family.

func sealByREST(v *visit) error {
	return v.post(v.token, "/api/v1/sealing/seal", members{"key": v.tenant + "-key", "plaintext": site.Plaintext}, nil)
}

// sealByVault sends a batch that is too large for the room that every request has.
func sealByVault(v *visit) error {
	item := members{"plaintext": make([]byte, 24<<10)}
	return v.post(v.token, "/v1/transit/encrypt/"+v.tenant+"-key", members{"batch_input": slices.Repeat([]members{item}, 4)}, nil)
}

func getAccessKey(v *visit) error {
	var key kms.AccessKey
	_, err := v.ca.front.API(v.ca.web, v.token, "GET", "/api/v1/sealing/access-key", nil, &key)
	credentials := aws.Credentials{AccessKeyID: key.ID, SecretAccessKey: key.Secret}
	v.aws = site.KMSClient{T: v.ca.t, HTTP: v.ca.web, Base: v.ca.front.URL(""), Credentials: credentials}
	return err
}

func sealByAWS(v *visit) error {
	_, err := v.aws.Send("Encrypt", members{"KeyId": "alias/" + v.tenant + "-key", "Plaintext": site.Plaintext})
	return err
}

func sealByXKS(v *visit) error {
	body := must1(json.Marshal(members{
		"requestMetadata": members{
			"kmsRequestId": "1", "kmsOperation": "Encrypt",
			"awsPrincipalArn": "arn:aws:iam::123456789012:role/app", "kmsKeyArn": "arn:aws:kms:eu-west-1:123456789012:key/1",
		},
		"plaintext": site.Plaintext, "encryptionAlgorithm": "AES_GCM",
	}))

	r := newPost(v.ca.front.URL("/xks/"+v.keyStore+"/kms/xks/v1/keys/data/encrypt"), "", "application/json", body)
	hash := fmt.Sprintf("%x", sha256.Sum256(body))
	v.ca.check(v4.NewSigner().SignHTTP(r.Context(), v.aws.Credentials, r, hash, "kms-xks-proxy", "eu-west-1", time.Now()))
	return send(v.ca.web, r, nil)
}

func useObject(v *visit) error {
	block := make([]byte, 16)
	use := p11object.Use{Key: "data/" + v.tenant + "-object", Action: p11object.Encrypt, Mode: p11object.CBC, IV: block, Data: block}
	return v.post(v.token, "/api/v1/sealing/objects/use", use, nil)
}

func fetchDerivedKey(v *visit) error {
	r := must1(http.NewRequest(http.MethodGet, v.ca.front.URL("/v1/data/data/1"), nil))
	r.Header.Set("X-Vault-Token", v.token)
	return send(v.ca.web, r, nil)
}

func fetchContentKey(v *visit) error {
	const request = `<CPIX xmlns="urn:dashif:org:cpix" contentId="film">
		<ContentKeyList><ContentKey kid="7c1f0d52-9be4-4a36-8f07-5d2e6a91c3b8"/></ContentKeyList></CPIX>`
	return send(v.ca.web, newPost(v.ca.front.URL("/api/v1/cpix/data"), v.token, "application/xml", []byte(request)), nil)
}

// --- Signing

func upload(listener, token string) *http.Request {
	return newPost(urlAt(listener, "/api/v1/sign/file?key=release&name=notes.txt"), token, "application/octet-stream", []byte(rand.Text()))
}

func (v *visit) signFileWith(token string) error {
	return send(v.ca.web, upload(v.ca.listeners.https, token), nil)
}

func signFile(v *visit) error { return v.signFileWith(v.token) }

func signByVault(v *visit) error {
	return v.post(v.token, "/v1/transit/sign/digests", members{"input": []byte(rand.Text())}, nil)
}

func signByAWS(v *visit) error {
	_, err := v.aws.Send("Sign", members{"KeyId": "alias/digests", "Message": []byte(rand.Text()), "SigningAlgorithm": "ECDSA_SHA_256"})
	return err
}

// --- The console

func signInToConsole(v *visit) error { return v.person.signIn() }

var certificateLink = regexp.MustCompile(`/console/certificates/[0-9a-f]+/chain\.pem`)

func issueInConsole(v *visit) error {
	page, err := v.person.submit("certificates/new", url.Values{"profile": {v.profile}, "csr": {v.csrPEM(v.key)}, "once": {rand.Text()}})
	if err != nil {
		return err
	}

	link := certificateLink.FindString(page)
	if link == "" {
		return errors.New(pageText(page))
	}
	text, err := v.person.read(v.person.browser.Get(v.person.base + link))
	if err != nil {
		return err
	}
	v.issued = firstCertificate(text)
	return nil
}

func signInConsole(v *visit) error {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	v.ca.check(form.WriteField("form_token", v.person.formToken))
	v.ca.check(form.WriteField("key", "release"))
	must1(must1(form.CreateFormFile("file", "notes.txt")).Write([]byte(rand.Text())))
	v.ca.check(form.Close())

	_, err := v.person.read(v.person.browser.Post(v.person.base+"/console/sign", form.FormDataContentType(), &body))
	return err
}

func encryptInConsole(v *visit) error {
	_, err := v.person.submit("encrypt", url.Values{"key": {v.tenant + "-key"}, "text": {"a secret"}})
	return err
}
