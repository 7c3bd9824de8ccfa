package console_test

import (
	"strings"
	"testing"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/test/fake/fakeprograms"
	. "chancery/test/kit/consoletest"
)

const (
	invite      = "/console/devices/invite"
	invitations = "/console/devices/invitations"
)

func TestEachDeviceHasOneRow(t *testing.T) {
	f := Filled(t)
	enrol := func(name, requester string, daysAgo int) *ca.Certificate {
		from := Start.AddDate(0, 0, -daysAgo)
		c := f.Certificate(name, []san.Name{{Kind: san.DNS, Value: name}}, requester, from, from.AddDate(0, 0, 90), false)
		c.Profile = "network-device"
		return c
	}
	first := enrol("sw1.net.example", "est:network/invitation", 70)
	first.Renewed = true
	current := enrol("sw1.net.example", "est:network/renewal", 10)
	lapsed := enrol("printer.net.example", "scep:network/invitation", 100)
	enrol("sw2.net.example", "machine:switches/officer:ada", 1)

	ada := f.As(t, "ada")
	page := Has(t, ada.Get("/console/devices"), 200, "10 days ago", "in 80 days", "renewing device (EST network)", "sw2.net.example",
		current.Serial+"/revoke", "Actions for sw1.net.example", `class="button main" id="invite-device"`)
	Lacks(t, page, first.Serial, lapsed.Serial+"/revoke", "corp.example")

	Lacks(t, Has(t, ada.Get("/console/devices?q=state:expired"), 200, lapsed.Serial), current.Serial)
	Lacks(t, Has(t, ada.Get("/console/devices?q=sw1"), 200, current.Serial), lapsed.Serial)
	Has(t, ada.Get("/console/devices?q=state:x"), 200, `role="alert"`)
	Has(t, ada.Get("/console/devices?from=x"), 400)
	_, content, _ := strings.Cut(Has(t, f.As(t, "cyd").Get("/console/devices"), 200, current.Serial), "<main")
	Lacks(t, content, "/revoke")
}

func TestEachWayLeadsToItsCertificates(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	const search = "/console/certificates?q=acct%3Ascep%3Anetwork%2Finvitation"
	Has(t, ada.Get("/console/devices/provisioners"), 200, "https://ca.example:8444/.well-known/est/network",
		"http://ca.example/scep/network",
		"dns:**.net.example", search+`">SCEP with an invitation`, "EST renewal", "EST through switches (service account)")
	Has(t, ada.Get(search), 200)
	Has(t, ada.Get("/console/policies/enrolment/new/edit"), 200, "network-device")
}

func TestOnlyOpenInvitationsCanBeRevoked(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	const open, used = "/console/devices/invitations/00112233445566aa/revoke", "/console/devices/invitations/00112233445566ab/revoke"
	page := Has(t, ada.Get(invitations), 200, "Unused", "Used", "Revoked", "Expired", "/console/certificates/4f2a", open)
	Lacks(t, page, used, "web1.net.example", "CN=<b>", "\u202e")
	Lacks(t, Has(t, f.As(t, "cyd").Get(invitations), 200, "gw.net.example"), open, invite)
	Has(t, ada.Post(open, "form_token", f.FormTokenOf(ada)), 303)
	Has(t, ada.Post(used, "form_token", f.FormTokenOf(ada)), 409, "already revoked or used")
	Has(t, ada.Post("/console/devices/invitations/00/revoke", "form_token", f.FormTokenOf(ada)), 404)
}

func TestOlderInvitations(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	released := ada.Get("/console/devices?before=6").Header().Get("Location")
	Lacks(t, Has(t, ada.Get(released), 200, "old.net.example"), "gw.net.example")
	Has(t, ada.Get("/console/devices?before=x"), 400)
}

func TestAnInvitationShowsItsPasswordOnce(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	w := ada.Post(invite, "form_token", f.FormTokenOf(ada), "days", "1", "names", "a.net.example, 10.0.0.2\r\n\r\nsubject:CN=Jane Doe\r\n")
	Has(t, w, 200, fakeprograms.Password, "dns:a.net.example", "ip:10.0.0.2", "subject:CN=Jane Doe", "/est/network", "/scep/network")
	if got := w.Header().Get("Cache-Control"); got != "no-store" {
		t.Errorf("Cache-Control is %q", got)
	}
	Lacks(t, Has(t, ada.Get(invitations), 200), fakeprograms.Password)
}

func TestAMistakeKeepsTheForm(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	Has(t, ada.Post(invite, "form_token", form, "days", "91", "names", "a.net.example"), 422, `id="days-error"`, "a.net.example")
	ada.Lang = "ja"
	Has(t, ada.Post(invite, "form_token", form, "days", "1", "names", "subject:x"), 422, `id="names-error"`, "属性ではありません")
}

func TestRefusalsOfDevicesAlone(t *testing.T) {
	ada := Filled(t).As(t, "ada")
	Has(t, ada.Get("/console/devices"), 200, "/console/devices/refusals")
	Lacks(t, Has(t, ada.Get("/console/devices/refusals"), 200, "run chancery enrol invite again"), "namespace blog", "/api/v1/ssh")
	Has(t, ada.Get("/console/devices/refusals?q=ssh"), 200, "/api/v1/ssh")

	ada.Lang = "ja"
	Has(t, ada.Get("/console/devices/refusals"), 200, "invitation 00112233445566ab is used") // as it was stored
}

func TestWithoutProvisionersThePageSaysHowToBegin(t *testing.T) {
	ada := Filled(t, func(_ *Fixture, b *Backend) { b.Devices.None = true }).As(t, "ada")
	Lacks(t, Has(t, ada.Get("/console/devices"), 200, "Enrolment is not set up yet", `class="button main" id="setup"`),
		`id="invite-device"`)
	Has(t, ada.Get(invite), 200, "No provisioner accepts invitations", `id="setup"`)
}

func TestSetupDraftsOneRequestInWords(t *testing.T) {
	f := Filled(t)
	ada := f.As(t, "ada")
	form := f.FormTokenOf(ada)
	const setup = "/console/devices/setup"
	nameless := ada.Post(setup, "form_token", form, "name", "", "names", "lan.example", "protocols", "est")
	Has(t, nameless, 422, `id="name-error"`, "lan.example")
	w := ada.Post(setup, "form_token", form, "name", "lan", "names", "net.example", "protocols", "est,scep", "software_key", "yes")
	Has(t, w, 200, "Allow devices to enrol with the provisioner lan", "EST and SCEP", "dns:**.net.example", "in the server&#39;s memory")
}

func TestOfficersReadTheWarningsOfAProvisioner(t *testing.T) {
	f := Filled(t)
	request := f.Approvals.Put("officer:bob", admin.ConnectProgram, `{"name":"lan","use":"devices","owner":"officer:bob","replaces":3,`+
		`"provisioner":{"protocols":["scep"],"names":["*"],"scep":{"allow_des":true}}}`, "an act")
	ada := f.As(t, "ada")
	Has(t, ada.Get("/console/approvals/"+request.ID), 200, "<h1>Allow devices to enrol", "Requested by bob",
		"any name that the profile allows", "it replaces provisioner lan", "accepts single DES")
	ada.Lang = "ja"
	Has(t, ada.Get("/console/approvals/"+request.ID), 200, "プロビジョナー lan はシングル DES")
}
