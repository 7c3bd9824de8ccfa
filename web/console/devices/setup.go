package devices

import (
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/feature/connect"
	"chancery/internal/refusal"
	"chancery/ops/setup"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

var setupFields = []string{"name", "names", "protocols", "profile", "issuer", "key", "software_key", "reason"}

// setupPage is GET /console/devices/setup.
func setupPage(w http.ResponseWriter, r *kit.Request) error {
	return showSetup(w, http.StatusOK, r.View("devices", "devices.setup", nil))
}

func showSetup(w http.ResponseWriter, status int, v *kit.View) error {
	var protocols []kit.Choice
	for _, value := range []string{"est,scep", "est", "scep"} {
		text := strings.ToUpper(strings.ReplaceAll(value, ",", ", "))
		protocols = append(protocols, kit.Choice{Value: value, Text: text, Chosen: value == v.Sent("protocols")})
	}
	return Bundle.Show(w, status, "setupdevices", v.With(protocols))
}

// setup is POST of the same path: it drafts the one request for a provisioner and its key.
func (h *Handlers) setup(w http.ResponseWriter, r *kit.Request) error {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	reject := func(field string, why error) error {
		v := r.View("devices", "devices.setup", nil)
		v.Reject(field, v.Lang.Error(why))
		return showSetup(w, http.StatusUnprocessableEntity, v)
	}

	document, err := devices.Outline{
		Names: []string{field("names")}, Protocols: strings.Split(field("protocols"), ","),
		Profile: field("profile"), Issuer: field("issuer"), Key: field("key"),
	}.Document()
	if err != nil { // the text is not UTF-8
		return kit.ErrBadForm
	}

	options := connect.Options{Name: field("name"), Use: devices.Use, Provisioner: document}
	if field("software_key") != "" {
		options.Purpose = audit.PurposeSecret.String()
	}

	p, err := h.Connections.Plan(r.Context(), r.Session.Principal.Requester(), options)
	if refused := refusal.As(err); refused != nil {
		return reject(setupFieldOf(refused), refused)
	}
	if err != nil {
		return err
	}
	if p.IsFulfilled() {
		return reject("name", setup.ErrFulfilled)
	}

	return h.Drafts.Show(w, r, "devices", admin.ConnectProgram, p)
}

// setupFieldOf returns where a refusal is shown. A refusal of the provisioner as a whole is above the form.
func setupFieldOf(refused *refusal.Error) string {
	switch refused.Field {
	case "name":
		return "name"
	case "key", "purpose":
		return "key"
	}
	return "provisioner"
}

func reportSetup(v *kit.View, p connect.Parameters) kit.Outcome {
	return kit.Outcome{
		Text:  v.Lang.Text("connect.devices.done", kit.Untrusted(p.Name)),
		Links: []kit.ActionLink{{Text: v.Lang.Text("connect.devices.urls"), To: urls.Devices.Provisioners(), Main: true}},
	}
}
