package console_test

import (
	"fmt"
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/sshca"
	"chancery/test/fake/fakeprograms"
	. "chancery/test/kit/consoletest"
)

const (
	sshList   = "/console/ssh"
	sshInvite = sshList + "/invite"
	sshSetup  = sshList + "/setup"
)

var (
	sshUser     = sshList + "/certificates/" + fakeprograms.SSHSerial.String()
	sshHost     = sshList + "/certificates/" + (fakeprograms.SSHSerial + 1).String()
	sshRevoked  = sshList + "/certificates/" + (fakeprograms.SSHSerial + 2).String()
	fingerprint = ssh.FingerprintSHA256(fakeprograms.SSHCertificates()[0].Key)
)

func TestThePageSaysWhoGetsWhat(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get(sshList+"/cas"), 200, "SSH CA default", "any user", "{user}", "Invited hosts", "dns:**.net.example",
		"chancery ssh setup --ca default", "/console/policies/ssh/default/edit")
}

func TestTheListHasTabsAndRowMenus(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	page := Has(t, ada.Get(sshList), 200, sshUser+`/revoke"`, sshHost+`/revoke"`, sshRevoked+"/revoke-key",
		`class="button main" id="invite-host"`,
		sshList+"/invitations", sshList+"/refusals", sshList+"/cas")
	Lacks(t, page, sshRevoked+`/revoke"`)
	Lacks(t, Has(t, ada.Get(sshList+"/refusals"), 200, "for at most 8h"), "/scep/", "namespace blog")
}

func TestFiltersCombine(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Lacks(t, Has(t, ada.Get(sshList+"?q=bob"), 200, sshRevoked), sshUser, sshHost)
	Lacks(t, Has(t, ada.Get(sshList+"?type=host"), 200, sshHost, `name="type" value="host"`, "?soon=yes&amp;type=host"), sshUser)
	Has(t, ada.Get(sshList+"?soon=yes&expired=yes"), 200, "No matching certificates", "ssh list --ends-within 7d --expired")
	Lacks(t, Has(t, ada.Get(sshList+"?before=9&type=user"), 200, sshRevoked, `"/console/ssh?type=user">Back to newest`), sshUser)
	Has(t, ada.Get(sshList+"?before=x"), 400)
	Has(t, ada.Get(sshList+"?type=x"), 400)
}

func TestWithoutCAsThePageSaysHowToBegin(t *testing.T) {
	ada := Filled(t, func(_ *Fixture, b *Backend) { b.SSH.None = true }).As(t, "ada")
	Lacks(t, Has(t, ada.Get(sshList), 200, "No SSH CA yet", `id="setup"`), `id="invite-host"`)
	Has(t, ada.Get(sshInvite), 200, "No SSH CA has a host role", `id="setup"`)
}

func TestACertificateSaysWhoGotItAndHow(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get(sshUser), 200, "credential officer", "ssh-ed25519-cert-v01@openssh.com", "/console/ledger/9", sshUser+"/revoke")
	page := Has(t, ada.Get(sshRevoked), 200, "This certificate is revoked", "&lt;b&gt;left", `id="revoke-key"`)
	Lacks(t, page, "<b>left", "\u202e", `id="revoke"`)
	Has(t, ada.Get(sshList+"/certificates/7"), 404)
	Has(t, ada.Get(sshList+"/certificates/4f2a"), 404)
}

func TestRevocationNeedsAConfirmationWithAReason(t *testing.T) {
	var got []sshca.Revocation
	f := Filled(t, func(_ *Fixture, b *Backend) { b.SSH.Revoked = &got })
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	Lacks(t, Has(t, ada.Get(sshUser+"/revoke"), 200, "cannot be undone"), "earlier and later")
	Has(t, ada.Get(sshHost+"/revoke"), 200, "earlier and later")
	Has(t, ada.Get(sshRevoked+"/revoke"), 303)
	Has(t, ada.Get(sshUser+"/revoke-key"), 200, "with or without a certificate")
	Has(t, ada.Post(sshUser+"/revoke", "form_token", form, "reason", " "), 422)
	Has(t, ada.Post(sshUser+"/revoke", "form_token", form, "reason", "left"), 303)
	Has(t, ada.Post(sshUser+"/revoke-key", "form_token", form, "reason", "stolen"), 303)

	var said []string
	for _, r := range got {
		said = append(said, r.What()+": "+r.Reason)
	}

	want := []string{"SSH certificate " + fakeprograms.SSHSerial.String() + ": left", "SSH key " + fingerprint + ": stolen"}
	if !slices.Equal(said, want) {
		t.Errorf("revoked %q, want %q", said, want)
	}
}

func TestALimitedRoleReachesOnlyItsOwn(t *testing.T) {
	f := Filled(t)
	f.Approvals.ChangeUserList(func(r *quorum.UserList) {
		r.Officers[3].Roles = []rbac.Assignment{{Role: rbac.RegistrationOfficer, Issuer: "ssh-host"}}
	})

	dan := f.As(t, "dan")
	Lacks(t, Has(t, dan.Get(sshList), 200, sshHost, `id="invite-host"`), sshUser, `id="tab-refusals"`)
	Lacks(t, Has(t, dan.Get(sshHost), 200, `id="revoke"`), `id="revoke-key"`)
	Has(t, dan.Get(sshUser), 404)
	Has(t, dan.Post(sshUser+"/revoke", "form_token", f.FormTokenOf(dan), "reason", "x"), 404)
	Has(t, dan.Post(sshHost+"/revoke-key", "form_token", f.FormTokenOf(dan), "reason", "x"), 403)
	if to := dan.Get("/console/jump?" + Form("q", fingerprint)).Header().Get("Location"); to != sshHost {
		t.Errorf("the fingerprint leads to %q", to)
	}
}

func TestJumpFindsCertificates(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	for q, want := range map[string]string{"web1.net": sshHost, fakeprograms.SSHSerial.String(): sshUser} {
		if to := ada.Get("/console/jump?q=" + q).Header().Get("Location"); to != want {
			t.Errorf("%s leads to %q", q, to)
		}
	}
	byKey := "/console/jump?" + Form("q", fingerprint)
	Has(t, ada.Get(byKey), 200, sshUser, sshHost, sshRevoked)
	Lacks(t, Has(t, f.As(t, "eve").Get(byKey), 200), sshList+"/certificates")
}

func TestSSH_AnInvitationShowsItsPasswordOnce(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	w := ada.Post(sshInvite, "form_token", f.FormTokenOf(ada), "days", "1", "role", "default/default",
		"names", "a.net.example,\r\n10.0.0.2")
	Has(t, w, 200, fakeprograms.Password+" | chancery-sign ssh enrol --server", "a.net.example<br>10.0.0.2")
	if got := w.Header().Get("Cache-Control"); got != "no-store" {
		t.Errorf("Cache-Control is %q", got)
	}
}

func TestSSH_AMistakeKeepsTheForm(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	Has(t, ada.Post(sshInvite, "form_token", form, "days", "91", "names", "a.net.example"), 422, `id="days-error"`, "a.net.example")
	Has(t, ada.Post(sshInvite, "form_token", form, "days", "1", "role", "gone/x", "names", "a.net.example"), 422, `id="role-error"`)
	Has(t, ada.Post(sshSetup, "form_token", form, "name", "lab", "domain", "corp.example"), 422, `id="users-error"`, "corp.example")
	Has(t, ada.Post(sshSetup, "form_token", form, "name", "", "hosts", "lan.example"), 422, `id="name-error"`, "lan.example")
	ada.Lang = "ja"
	Has(t, ada.Post(sshInvite, "form_token", form, "days", "1", "names", ","), 422, `id="names-error"`, "プリンシパルを 1 個から")
}

func TestInvitationsAreThoseOfHosts(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	Lacks(t, Has(t, ada.Get(sshList+"/invitations"), 200, "web1.net.example", sshHost), "gw.net.example")

	sshRevoked := ada.Post(sshList+"/invitations/00112233445566aa/revoke", "form_token", f.FormTokenOf(ada))
	if to := sshRevoked.Header().Get("Location"); to != sshList+"/invitations" {
		t.Errorf("a revocation leads to %q, want the invitations of hosts", to)
	}
}

func TestSSH_SetupDraftsOneRequestInWords(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	w := ada.Post(sshSetup, "form_token", f.FormTokenOf(ada), "name", "lab", "users.picked", "officer:*", "users", "group:staff",
		"hosts", "net.example")
	Has(t, w, 200, "Set up the SSH CA lab", "{user} to officer:*, group:staff", "dns:**.net.example to invited hosts")
}

func TestOfficersReadTheWarningsOfACA(t *testing.T) {
	f := Filled(t)
	request := f.Approvals.Put("officer:bob", admin.ConnectProgram, `{"name":"lab","use":"ssh","owner":"officer:bob","replaces":3,`+
		`"generate":["ssh-lab-user"],`+
		`"provisioner":{"users":{"roles":{"ops":{"requesters":["group:ops"],"principals":["root"]}}}}}`, "an act")
	ada := f.As(t, "ada")
	page := Has(t, ada.Get("/console/approvals/"+request.ID), 200, "<h1>Set up the SSH CA lab", "Requested by bob",
		"key ssh-lab-user is generated", "P-256", "it replaces SSH CA lab", "No host gets", "lets group:ops log in as root")
	Lacks(t, page, "API token")
	ada.Lang = "ja"
	Has(t, ada.Get("/console/approvals/"+request.ID), 200, "root でログインできます", "証明書を group:ops に発行します")
}

func TestAnSSHCAIsNotAProgram(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	if to := ada.Get("/console/connect?use=ssh").Header().Get("Location"); to != "/console/ssh/setup" {
		t.Errorf("the tile leads to %q, want the form for an SSH CA", to)
	}
	Has(t, ada.Post("/console/connect", "form_token", f.FormTokenOf(ada), "name", "lab", "use", "ssh"), 400)
}

func TestEditorsNameTheirPageOfTheManual(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get("/console/policies/ssh/new/edit"), 200, "/docs/reference/policies.html#ssh", "{user}")
	Has(t, ada.Get("/console/policies/enrolment/new/edit"), 200, "/docs/reference/policies.html#enrolment")
	Has(t, ada.Get("/console/policies/ssh/missing"), 404)
}

func TestTheAuditLogLeadsToARevokedCertificate(t *testing.T) {
	f := Filled(t)
	entry := sshca.Revocation{Serial: fakeprograms.SSHSerial, CAs: [][]byte{f.Keys[0].SPKI}, At: Start, By: "officer:ada"}.Entry()
	index := f.Ledger.Add(audit.Leaf{
		Kind: audit.KindEvent, Op: audit.OpSSHRevoke, ID: audit.OpID{1}, Time: Start, Closes: audit.NoIndex, Fields: entry.Fields,
	})
	ada := f.As(t, "ada")
	Has(t, ada.Get("/console/ledger"), 200, "Revoked SSH certificate", sshUser)
	Has(t, ada.Get(fmt.Sprint("/console/ledger/", index)), 200, "SSH CA keys</dt><dd>"+f.Keys[0].Name)
}
